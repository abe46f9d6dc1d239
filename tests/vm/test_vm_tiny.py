"""A complete cluster and an application on one virtual machine with 512 MB."""

import time
from pathlib import Path

import pytest

from tests.support.programs import libvirtd
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.waiting import let_pass
from tests.support.vm.pools import APPLICATION, TIMEOUT_S
from tests.support.vm.small import PROCESSES

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]
DURATION_S = 20 * 60


def list_containers(cluster: Cluster) -> dict[str, tuple[str, int]]:
    return {
        pod["metadata"]["name"]: (pod["status"]["phase"], pod["status"]["containerStatuses"][0]["restartCount"])
        for pod in cluster.get("pods", "--all-namespaces")["items"]
    }


def test_an_application_runs_without_an_eviction_or_a_restart(clusters: Clusters, tmp_path: Path) -> None:
    clusters.cleanup.enter_context(libvirtd.running(tmp_path))
    cluster = clusters.lab(provider="libvirt", cpus=1, memory_mb=512, control_plane="compact")
    cluster.apply(timeout_s=TIMEOUT_S)
    services = sorted(cluster.ssh("master-1", PROCESSES).split())
    cluster.kubectl("label", "node", "master-1", "disk=large")
    cluster.kubectl("create", "-f-", stdin=APPLICATION.partition("---")[0])
    cluster.kubectl("create", "service", "clusterip", "web", "--tcp=80")
    cluster.kubectl("create", "ingress", "web", "--rule=/*=web:80")
    cluster.kubectl("rollout", "status", "statefulset/web", "--timeout=900s")
    cluster.kubectl("exec", "web-0", "--", "sh", "-c", "echo stored >/data/index.html")
    cluster.kubectl("wait", "pods", "--all", "--all-namespaces", "--for=condition=Ready", "--timeout=900s")
    cluster.kubectl("wait", "ingress/web", "--for=jsonpath={.status.loadBalancer.ingress[0].ip}", "--timeout=900s")
    address = cluster.get("ingress", "web")["status"]["loadBalancer"]["ingress"][0]["ip"]
    request = ["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "60", f"http://{address}/"]
    run([*request, "--retry", "9", "--retry-all-errors"])

    containers, end_s = list_containers(cluster), time.monotonic() + DURATION_S
    while time.monotonic() < end_s:
        assert run(request).stdout == "stored\n"
        let_pass(10)
    print(cluster.ssh("master-1", "free --mebi"), containers)
    assert cluster.kubectl("exec", "web-0", "--", "wget", "-qO-", "http://web/") == "stored\n"
    assert list_containers(cluster) == containers and {*containers.values()} == {("Running", 0)}
    assert sorted(cluster.ssh("master-1", PROCESSES).split()) == services
    assert "oom-kill" not in cluster.ssh("master-1", "dmesg")
    reasons = {event["reason"] for event in cluster.get("events", "--all-namespaces")["items"]}
    assert not reasons & {"Evicted", "EvictionThresholdMet", "NodeHasInsufficientMemory"}
