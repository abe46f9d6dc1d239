"""Labs in Debian 13's Docker and Podman, on cgroup v2.

    this host, in its own network namespace ─┬─ SSH: the engine's socket and the published ports ─► a virtual machine
                                             └─ tap device: a port of the lab's bridge ───────────► with the engine

Docker Desktop and `podman machine` have the same layout, without the tap device. Only the lab's tests use it: they
expect to run on the gateway of the machines, as on a Linux host with Docker.
"""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from k8sfromscratch.linux.network_namespaces import entered
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import host_ports
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.libvirt.box import Box
from k8sfromscratch.provisioning.shell import run
from tests.runners.lab_steps import CI_LAB_TESTS
from tests.support.docker_host import DockerHost
from tests.support.provisioner.clusters.waiting import wait_until
from tests.vm import qemu

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3 * 3600)]

TIMEOUT_S = 2 * 3600
NUMBER = 76
MACHINE_CIDR = f"10.{NUMBER}.0.0/24"
GATEWAY, ENGINE = f"10.{NUMBER}.0.1", f"10.{NUMBER}.0.2"
HOST_GATEWAY = "172.17.0.1"
"""The address under which containers know the host of Docker."""
NAME_SERVER = "10.0.2.3"
"""QEMU provides it."""
FIRST_PORT = 19200
PORTS = range(FIRST_PORT, FIRST_PORT + host_ports.BLOCK_SIZE)
TUNNEL_ADDRESS = "127.0.0.2"
"""The provider refuses ports of 127.0.0.1 that are in use, so the tunnel listens here."""
QEMU_OPTIONS = (
    *("-smp", "2"),
    *("-netdev", "tap,id=tap,ifname=tap,script=no,downscript=no", "-device", "virtio-net-pci,netdev=tap"),
)
GIVE_GATEWAY = f"""
set -e
bridge=$(ip -brief address show to {GATEWAY} | cut -d ' ' -f 1)
ip address delete {GATEWAY}/24 dev $bridge
ip address add {ENGINE}/24 dev $bridge
ip link set eth1 up master $bridge
"""
TAKE_GATEWAY = f"""
ip address add {GATEWAY}/24 dev tap
ip address add {HOST_GATEWAY}/32 dev tap
ip link set tap up
ip route add {NAME_SERVER} via {ENGINE}
sysctl -q net.ipv4.ip_forward=1
nft 'table ip gateway {{ chain out {{ type nat hook postrouting priority srcnat; oifname uplink masquerade; }}; }}'
"""
CONNECT = f"""
nft 'table ip tunnel {{ chain out {{
    type nat hook output priority -100; ip daddr 127.0.0.1 tcp dport {PORTS[0]}-{PORTS[-1]} dnat to {TUNNEL_ADDRESS}
}}; }}'
"""
INSTALL = f"""
set -e
echo nameserver {NAME_SERVER} >/etc/resolv.conf
apt-get -qq -o Acquire::Languages=none update
DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends -o Dpkg::Options::=--force-unsafe-io
""".strip()
ENGINES = {
    "docker": ("docker.io docker-cli", "/run/docker.sock", "DOCKER_HOST"),
    "podman": ("podman crun netavark aardvark-dns nftables", "/run/podman/podman.sock", "CONTAINER_HOST"),
}
"""The packages, the socket, and the variable that names it."""


@pytest.fixture
def machine(built_box: Box, needs: Callable[..., None], tmp_path: Path) -> Iterator[qemu.VirtualMachine]:
    needs("ssh", "ip", "nft", "iptables")
    host = DockerHost(tmp_path / "host", NUMBER)
    try:
        host.connect()
        with entered(str(host.namespace)), qemu.running(built_box, tmp_path, 6144, QEMU_OPTIONS) as running:
            run(["sh", "-ec", CONNECT])
            yield running
    finally:
        host.stop()


@contextmanager
def using(engine: str, machine: qemu.VirtualMachine, directory: Path, workers: int) -> Iterator[Callable[..., None]]:
    """Installs the engine. Yields a function that runs a Python module with the variables of a lab in that engine."""
    packages, engine_socket, variable = ENGINES[engine]
    socket = directory / "socket"
    machine.ssh(f"{INSTALL} {packages}", timeout_s=TIMEOUT_S)
    machine.ssh(f"systemctl start {engine}.socket; chmod a+rwx {engine_socket} $(dirname {engine_socket})")
    assert machine.ssh("stat --file-system --format=%T /sys/fs/cgroup") == "cgroup2fs\n"
    print(machine.ssh(f"{engine} --version; uname -r"))
    variables = {
        variable: f"unix://{socket}",
        "LAB_PROVIDER": engine,
        "LAB_WORKERS": str(workers),
        "LAB_MACHINE_CIDR": MACHINE_CIDR,
        "LAB_FIRST_HOST_PORT": str(FIRST_PORT),
        "LAB_TIMEOUT_FACTOR": str(Provider.default_timeout_factor),
        "KFS_LAB_DIR": str(directory / "lab"),
        "KFS_STATE_DIR": str(directory),
    }

    def run_module(*words: str) -> None:
        command = [sys.executable, "-m", *words]
        subprocess.run(command, cwd=ROOT, env=os.environ | variables, timeout=TIMEOUT_S, check=True)

    forwards = [f"-L{TUNNEL_ADDRESS}:{port}:127.0.0.1:{port}" for port in PORTS]
    with subprocess.Popen([*machine.build_argv(), "-qN", *forwards, f"-L{socket}:{engine_socket}"]) as tunnel:
        try:
            wait_until(socket.exists)
            yield run_module
        finally:
            tunnel.terminate()


def test_a_lab_in_docker_passes_the_labs_tests(machine: qemu.VirtualMachine, tmp_path: Path) -> None:
    with using("docker", machine, tmp_path, workers=2) as run_module:
        run_module("k8sfromscratch.cli", "cluster", "apply", "--file=inventories/lab.yaml")
        machine.ssh(GIVE_GATEWAY)
        run(["sh", "-ec", TAKE_GATEWAY])
        run_module("pytest", "--verbose", "--durations=10", f"--timeout={TIMEOUT_S}", *CI_LAB_TESTS)


def test_a_lab_in_podman_passes_the_check(machine: qemu.VirtualMachine, tmp_path: Path) -> None:
    with using("podman", machine, tmp_path, workers=0) as run_module:
        run_module("k8sfromscratch.cli", "cluster", "apply", "--file=inventories/lab.yaml")
        run_module("k8sfromscratch.cli", "cluster", "check", "--file=inventories/lab.yaml")
