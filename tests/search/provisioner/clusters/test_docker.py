"""The provider `docker` on a host that reaches no address of a container, as with Docker Desktop."""

import json
import shutil
import socket
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from k8sfromscratch.provisioning.artifacts import mirror
from k8sfromscratch.provisioning.paths import CACHE_DIR
from tests.support.docker_host import DockerHost
from tests.support.provisioner.clusters import prepared
from tests.support.provisioner.clusters.docker import HOST_PORT, NODE_PORT, NUMBER, use_host
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.lab.workloads import service, web


@pytest.fixture(scope="module", autouse=True)
def _docker(needs: Callable[..., None]) -> Iterator[None]:
    needs("dockerd", "docker", "iptables", "nft", "ip", root=True)
    host = DockerHost(CACHE_DIR / "docker-host", NUMBER)
    with use_host(host), pytest.MonkeyPatch.context() as patch:
        patch.setenv("DOCKER_HOST", host.url)
        yield


def list_objects(cluster: Cluster) -> list[str]:
    label = f"--filter=label=io.k8sfromscratch.cluster={cluster.name}"
    commands = (["ps", "--all"], ["volume", "ls"], ["network", "ls"])
    return [name for words in commands for name in run(["docker", *words, "--quiet", label]).stdout.split()]


def check_published_port(cluster: Cluster) -> None:
    """The request enters at the master, and the pod runs on the worker."""
    cluster.kubectl("wait", "pod", "--selector=app=web", "--for=condition=Ready", "--timeout=300s")
    (pod,) = cluster.get("pods", "--selector=app=web")["items"]
    assert pod["spec"]["nodeName"] == "worker-1"
    cluster.ssh("master-1", f"timeout 120 bash -c 'until </dev/tcp/$(hostname -i)/{NODE_PORT}; do sleep 0.2; done'")
    with urllib.request.urlopen(f"http://127.0.0.1:{HOST_PORT}/", timeout=60) as response:
        assert response.read().decode().strip() == pod["metadata"]["name"]


def test_a_cluster_works_through_loopback_and_is_restored_three_times(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.lab(provider="docker", workers=1, ports=[f"{HOST_PORT}:{NODE_PORT}"])
    cluster.apply()
    master = cluster.get("node", "master-1")["status"]["addresses"][0]["address"]
    with pytest.raises(OSError, match=r"refused|not permitted"):
        socket.create_connection((master, 6443), timeout=10)
    exposed = service("web", kind="NodePort")
    exposed["spec"]["ports"][0]["nodePort"] = NODE_PORT
    for manifest in (web("web", replicas=1), exposed):
        cluster.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))
    cluster.kubectl("rollout", "status", "deployment/web", "--timeout=300s")
    check_published_port(cluster)
    prepared.prepare_and_save(cluster)
    assert "Address" in prepared.in_database(
        cluster, f"nslookup -type=a {urlsplit(next(mirror.list_main_urls())).hostname}. | tail -n +3"
    )
    prepared.restore_in_place(cluster)
    prepared.restore_after_destroy(cluster)
    file = prepared.export_and_remove(cluster, tmp_path)
    assert list_objects(cluster) == []
    assert "snapshot" not in run(["docker", "images"]).stdout
    empty = DockerHost(tmp_path / "docker", NUMBER + 1)
    try:
        with use_host(empty), prepared.restored_elsewhere(cluster, file, {"DOCKER_HOST": empty.url}) as other:
            prepared.check_saved_state(other)
    finally:
        with suppress(FileNotFoundError):
            shutil.rmtree(empty.directory)


def test_machines_stop_and_start_and_are_destroyed_without_their_state(clusters: Clusters) -> None:
    cluster = clusters.lab(provider="docker", debian="bookworm", first_host_port=19000)
    with socket.create_server(("127.0.0.1", 19001)):
        assert "another program uses port 19001" in cluster.kfs("apply", status=None).stderr
    assert list_objects(cluster) == []
    cluster.apply()
    assert "bookworm" in cluster.get("node", "master-1")["status"]["nodeInfo"]["osImage"]
    boot = cluster.ssh("master-1", "cat /proc/sys/kernel/random/boot_id")
    cluster.kfs("stop")
    assert "refused" in run(["kubectl", f"--kubeconfig={cluster.kubeconfig}", "version"], status=1).stderr
    cluster.kfs("start")
    assert cluster.ssh("master-1", "cat /proc/sys/kernel/random/boot_id") != boot
    assert cluster.kubectl("get", "--raw=/readyz") == "ok"
    shutil.rmtree(cluster.directory)
    assert "directory with their keys is lost" in cluster.kfs("apply", status=1).stderr
    cluster.kfs("destroy", "--yes")
    assert list_objects(cluster) == []
