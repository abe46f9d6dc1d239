"""A lab in Debian 13's Docker and Podman, on cgroup v2.

    this host ── SSH: the engine's socket, and the published ports ──► a virtual machine with the engine

Docker Desktop and `podman machine` have the same layout.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import host_ports
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.libvirt.box import Box
from tests.real.provisioner.lab.workloads import idle
from tests.search.provisioner.clusters.conftest import run
from tests.search.provisioner.clusters.waiting import wait_until
from tests.support.programs import clients
from tests.vm import qemu

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

TIMEOUT_S = 3600
FIRST_PORT = 19200
INSTALL = """
echo nameserver 10.0.2.3 >/etc/resolv.conf
apt-get -qq -o Acquire::Languages=none update
DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends -o Dpkg::Options::=--force-unsafe-io
""".strip()
ENGINES = {
    "docker": ("docker.io docker-cli", "/run/docker.sock", "DOCKER_HOST"),
    "podman": ("podman crun netavark aardvark-dns nftables", "/run/podman/podman.sock", "CONTAINER_HOST"),
}
"""The packages, the socket, and the variable that names it."""


@contextmanager
def forwarded(machine: qemu.VirtualMachine, *forwards: str) -> Iterator[None]:
    with subprocess.Popen([*machine.build_argv(), "-N", *(f"-L{forward}" for forward in forwards)]) as tunnel:
        try:
            yield
        finally:
            tunnel.terminate()


@pytest.mark.parametrize("engine", ENGINES)
def test_a_lab_runs_pods_with_limits(engine: str, built_box: Box, needs: Callable[..., None], tmp_path: Path) -> None:
    needs("ssh")
    packages, engine_socket, variable = ENGINES[engine]
    socket = tmp_path / "socket"
    settings = {"LAB_PROVIDER": engine, "LAB_WORKERS": "0", "LAB_FIRST_HOST_PORT": str(FIRST_PORT)}
    places = {variable: f"unix://{socket}", "KFS_LAB_DIR": str(tmp_path / "lab"), "KFS_STATE_DIR": str(tmp_path)}
    ports = (host_ports.get_api_port(FIRST_PORT, "master-1"), FIRST_PORT + 11)
    emulated = [
        f"--data={name}={getattr(Provider, name)}" for name in ("timeout_factor", "node_monitor_grace_period_s")
    ]
    deploy = [sys.executable, "-m", "pyinfra", "inventories/lab.py", "deploy.py", "-y", *emulated]
    environment = os.environ | settings | places

    def kubectl(*words: str, stdin: str = "") -> str:
        return run([str(clients.ensure()), f"--kubeconfig={tmp_path}/lab/admin.kubeconfig", *words], stdin=stdin).stdout

    with qemu.running(built_box, tmp_path, memory_mb=4096) as machine:
        machine.ssh(f"{INSTALL} {packages}", timeout_s=TIMEOUT_S)
        machine.ssh(f"systemctl start {engine}.socket; chmod a+rwx {engine_socket} $(dirname {engine_socket})")
        assert machine.ssh("stat --file-system --format=%T /sys/fs/cgroup") == "cgroup2fs\n"
        print(machine.ssh(f"{engine} --version"))
        with forwarded(machine, f"{socket}:{engine_socket}"):
            wait_until(socket.exists)
            with subprocess.Popen(deploy, cwd=ROOT, env=environment) as deployment:
                # The provider refuses ports that are in use before its machine exists.
                booting = tmp_path / "lab/ssh/booting_master-1"
                wait_until(lambda: booting.exists() or deployment.poll() is not None, TIMEOUT_S)
                with forwarded(machine, *(f"{port}:127.0.0.1:{port}" for port in ports)):
                    assert deployment.wait(TIMEOUT_S) == 0
                    pod = idle("limited")
                    pod["spec"]["containers"][0]["resources"] = {"limits": {"memory": "64Mi"}}
                    kubectl("apply", "--filename=-", stdin=json.dumps(pod))
                    kubectl("wait", "pod/limited", "--for=condition=Ready", "--timeout=900s")
                    assert kubectl("exec", "limited", "--", "cat", "/sys/fs/cgroup/memory.max") == f"{64 << 20}\n"
                    assert "169.254.53.1" in kubectl(
                        "exec", "limited", "--", "nslookup", "-type=a", "host.kfs.internal."
                    )
                    kubectl("exec", "limited", "--", "ping", "-c1", "-W60", "host.kfs.internal.")
                    assert kubectl("get", "nodes", "--output=jsonpath={..capacity.memory}") in ("2Gi", "2097152Ki")
