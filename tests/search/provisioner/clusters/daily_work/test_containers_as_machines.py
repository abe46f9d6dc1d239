"""Daily work with labs in Docker and Podman: ports, the name of the host, devices, and Tilt."""

import json
import os
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from k8sfromscratch.linux.network_namespaces import entered
from k8sfromscratch.provisioning.artifacts import build, mirror
from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from tests.support import without_linux
from tests.support.docker_host import DockerHost
from tests.support.docs_pages import blocks_of
from tests.support.greeting_server import GREETING, greeting_server
from tests.support.programs import clients
from tests.support.provisioner.clusters import prepared
from tests.support.provisioner.clusters.docker import NODE_PORT, NUMBER, use_host
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, build_environment, run
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.workloads import idle, service, web

READ_BOOT = "cat /proc/sys/kernel/random/boot_id"
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "{0}/data"\nrunroot = "/run/kfspodman"\n'
CONTAINERS = '[containers]\ndefault_ulimits = ["nofile={1}:{1}", "nproc=4096:4096"]\n[network]\nnetwork_config_dir = "{0}/networks"\n'
"""Podman's own limits need CAP_SYS_RESOURCE, which root lacks in some sandboxes."""


@contextmanager
def use_docker(patch: pytest.MonkeyPatch) -> Iterator[None]:
    host = DockerHost(CACHE_DIR / "docker-host", NUMBER)
    with use_host(host):
        patch.setenv("DOCKER_HOST", host.url)
        yield


@contextmanager
def use_podman(patch: pytest.MonkeyPatch) -> Iterator[None]:
    host = DockerHost(CACHE_DIR / "podman-host", NUMBER)
    try:
        host.connect()
        for variable, text in (("CONTAINERS_STORAGE_CONF", STORAGE), ("CONTAINERS_CONF", CONTAINERS)):
            (host.directory / variable).write_text(
                text.format(host.directory, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
            )
            patch.setenv(variable, str(host.directory / variable))
        with entered(str(host.namespace)):
            yield
    finally:
        host.stop()


def fetch(port: int) -> str:
    """Returns "" if the request fails."""
    with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5) as response:
        return response.read().decode().strip()
    return ""


def change_ports(cluster: Cluster) -> None:
    exposed = service("web", kind="NodePort")
    exposed["spec"]["ports"][0]["nodePort"] = NODE_PORT
    for manifest in (web("web", replicas=1), exposed):
        cluster.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))
    boot = cluster.ssh("master-1", READ_BOOT)
    cluster.write(ports=[f"18081:{NODE_PORT}"])
    changes = json.loads(cluster.kfs("plan", "--json").stdout)["changes"]
    assert [(change["action"], change["subject"]) for change in changes] == [
        ("create", f"port 18081:master-1:{NODE_PORT}/tcp")
    ]
    assert "create port 18081" in cluster.kfs("apply").stdout
    wait_until(lambda: fetch(18081))
    cluster.write(ports=[f"18082:{NODE_PORT}"])
    with socket.create_server(("127.0.0.1", 18082)):
        assert "another program uses port 18082" in cluster.kfs("apply", status=None).stderr
    assert fetch(18081), "a refused change keeps the ports"
    cluster.apply()
    wait_until(lambda: fetch(18082))
    socket.create_server(("127.0.0.1", 18081)).close()
    assert cluster.ssh("master-1", READ_BOOT) == boot
    cluster.kfs("stop")
    socket.create_server(("127.0.0.1", 18082)).close()
    cluster.kfs("start")
    wait_until(lambda: fetch(18082))


def use_host_and_devices(cluster: Cluster) -> None:
    pod = idle("caller")
    pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    cluster.kubectl("apply", "--filename=-", stdin=json.dumps(pod))
    cluster.kubectl("wait", "pod/caller", "--for=condition=Ready", "--timeout=300s")
    with greeting_server() as port:
        assert cluster.kubectl("exec", "caller", "--", "wget", "-qO-", f"http://host.kfs.internal:{port}") == GREETING
    cluster.kubectl("exec", "caller", "--", "sh", "-c", "</dev/fuse && losetup -f")


@pytest.mark.parametrize("engine", ["docker", "podman"])
def test_ports_change_and_pods_reach_the_host(
    engine: str, clusters: Clusters, needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch
) -> None:
    needs("dockerd", "docker", "podman", "iptables", root=True)
    clusters.cleanup.enter_context({"docker": use_docker, "podman": use_podman}[engine](monkeypatch))
    cluster = clusters.lab(provider=engine, workers=1)
    cluster.apply()
    cluster.kfs("check")
    use_host_and_devices(cluster)
    change_ports(cluster)
    cluster.kfs("snapshot", "save", prepared.SNAPSHOT, "--yes")
    cluster.kfs("snapshot", "restore", prepared.SNAPSHOT, "--yes")
    wait_until(lambda: fetch(18082))
    if engine == "podman":
        assert "cannot be exported" in cluster.kfs("snapshot", "export", prepared.SNAPSHOT, "file", status=2).stderr
    cluster.kfs("snapshot", "delete", prepared.SNAPSHOT, "--yes")
    cluster.kfs("destroy", "--yes")
    for listing in (["ps", "--all"], ["volume", "ls"], ["network", "ls"], ["images"]):
        listed = run([engine, *listing]).stdout
        assert cluster.name not in listed and "snapshot" not in listed


def test_a_control_host_without_linux_deploys_to_docker_and_to_own_machines(
    clusters: Clusters, needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch
) -> None:
    needs("dockerd", "docker", "iptables", root=True)
    temporary = Path(clusters.cleanup.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
    variables = without_linux.build_variables(temporary) | {mirror.VARIABLE: next(mirror.list_main_urls())}
    variables["KFS_CACHE_DIR"] = str(temporary / "cache")
    own = clusters.own(clusters.boot(release="trixie"))
    own.environment |= variables
    own.apply()
    own.kfs("check")
    own.kfs("destroy", "--yes")
    clusters.cleanup.enter_context(use_docker(monkeypatch))
    lab = clusters.lab(provider=None)
    lab.environment |= variables
    assert "docker machines" in lab.kfs("apply").stderr
    lab.kfs("check")


def test_tilt_builds_deploys_and_updates_by_the_guide(
    clusters: Clusters, needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    needs("dockerd", "docker", "iptables", root=True)
    assert shutil.which("micromamba"), "install micromamba, with which the test downloads Tilt"
    run(["micromamba", "create", "-qy", "--no-deps", f"--prefix={tmp_path}/tilt", "-c", "conda-forge", "tilt=0.36"])
    busybox = build.ensure().image("busybox").archive
    clusters.cleanup.enter_context(use_docker(monkeypatch))
    run(["docker", "load", f"--input={busybox}"])  # the tests reach no registry
    folder = shutil.copytree(ROOT / "examples/tilt", tmp_path / "work")
    programs = (tmp_path / "tilt/bin", Path(sys.executable).parent, clients.ensure().parent, os.environ["PATH"])
    variables = {"PATH": os.pathsep.join(map(str, programs)), "HOME": str(tmp_path), "DO_NOT_TRACK": "1"}
    options = {"cwd": folder, "env": build_environment(variables | {"KFS_STATE_DIR": str(tmp_path / "state")})}
    clusters.cleanup.callback(run, ["kfs", "cluster", "destroy", "--yes", "--if-exists"], **options)
    guide = (ROOT / "docs/howto/workloads/local_development.md").read_text()
    (commands,) = (block.text for block in blocks_of(guide) if "tilt up" in block.text)

    def list_pods() -> str:
        return run(["kfs", "cluster", "kubectl", "get", "pods", "--output=name"], **options).stdout

    def wait_for_page(text: str) -> None:
        wait_until(lambda: tilt.poll() is not None or fetch(8000) == text, 1200)
        assert tilt.poll() is None

    with subprocess.Popen(["sh", "-ec", commands], start_new_session=True, **options) as tilt:
        try:
            wait_for_page("Hello")
            pods = list_pods()
            (folder / "index.html").write_text("Changed\n")
            wait_for_page("Changed")
            assert list_pods() == pods
            with (folder / "Dockerfile").open("a") as file:
                file.write("RUN echo Rebuilt >/var/www/index.html\n")
            wait_for_page("Rebuilt")
        finally:
            os.killpg(tilt.pid, signal.SIGKILL)
