"""Published vulnerabilities of Kubernetes that concern a node's network.

Two network namespaces stand for a node and for a pod or another host next to it.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.components.proxy.decisions.rules import ProxySettings, build_rules
from k8sfromscratch.core.network.nft_table import create_transaction
from k8sfromscratch.core.network.overlay_entries import build_cni_config

NODE, NEIGHBOR = f"kfs-test-node-{os.getpid()}", f"kfs-test-neighbor-{os.getpid()}"
ADDRESS = "192.0.2.1"

LISTEN = """
import socket, subprocess, sys
loopback, outside = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
loopback.bind(("127.0.0.1", 7001))
outside.bind((sys.argv[1], 7002))
subprocess.run(sys.argv[2:], check=True)
# Datagrams keep their order: when the second one is here, the first one has arrived or was dropped.
outside.settimeout(60)
outside.recv(10)
loopback.setblocking(False)
try:
    print(loopback.recv(10).decode())
except BlockingIOError:
    print("dropped")
"""
SEND = """
import socket, sys
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
sender.bind(("192.0.2.2", 0))
sender.sendto(b"received", ("127.0.0.1", 7001))
sender.sendto(b"last", (sys.argv[1], 7002))
"""


def inside(namespace: str, *argv: str, stdin: str = "", env: dict[str, str] | None = None) -> str:
    command = ["ip", "netns", "exec", namespace, *argv]
    done = subprocess.run(command, input=stdin, env=env, text=True, capture_output=True, timeout=60, check=False)
    assert done.returncode == 0, f"{argv}: {done.stdout} {done.stderr}"
    return done.stdout


@pytest.fixture
def neighbors(needs: Callable[..., None]) -> Iterator[None]:
    needs("ip", "nft", "/usr/lib/cni/bridge", root=True)
    made = []
    try:
        for name in (NODE, NEIGHBOR):
            subprocess.run(["ip", "netns", "add", name], check=True)
            made.append(name)
        inside(NODE, "ip", "link", "add", "veth0", "type", "veth", "peer", "name", "veth0", "netns", NEIGHBOR)
        for name, address in ((NODE, ADDRESS), (NEIGHBOR, "192.0.2.2")):
            inside(name, "ip", "address", "add", f"{address}/24", "dev", "veth0")
            inside(name, "ip", "link", "set", "veth0", "up")
            inside(name, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/veth0/route_localnet")
        inside(NODE, "ip", "link", "set", "lo", "up")
        inside(NEIGHBOR, "ip", "route", "add", "127.0.0.1", "via", ADDRESS, "dev", "veth0")
        yield
    finally:
        for name in made:
            subprocess.run(["ip", "netns", "del", name], check=True)


def test_cve_2020_8558_a_neighbor_that_reaches_loopback_services(neighbors: None) -> None:
    def ask() -> str:
        sender = ("ip", "netns", "exec", NEIGHBOR, sys.executable, "-c", SEND, ADDRESS)
        return inside(NODE, sys.executable, "-c", LISTEN, ADDRESS, *sender).strip()

    assert ask() == "received", "the kernel itself does not prevent this"
    inside(
        NODE, "nft", "-f", "-", stdin=create_transaction(build_rules({}, ProxySettings("10.244.0.0/16", (ADDRESS,))))
    )
    assert ask() == "dropped"


def test_cve_2020_10749_a_pod_that_advertises_itself_as_a_router(neighbors: None, tmp_path: Path) -> None:
    """The node must ignore router advertisements that arrive from the pods' bridge."""
    plugins = Path("/usr/lib/cni")
    bridge = build_cni_config({"10.244.0.0/16": "10.244.1.0/24"}, 1450, bridge="bridge0")["plugins"][0]
    bridge["ipam"]["dataDir"] = str(tmp_path)
    environment = {
        **os.environ,
        "CNI_COMMAND": "ADD",
        "CNI_CONTAINERID": "test",
        "CNI_NETNS": f"/run/netns/{NEIGHBOR}",
        "CNI_IFNAME": "eth0",
        "CNI_PATH": str(plugins),
    }
    config = json.dumps({"cniVersion": "0.3.1", "name": "test", **bridge})
    inside(NODE, str(plugins / "bridge"), stdin=config, env=environment)
    assert inside(NODE, "cat", "/proc/sys/net/ipv6/conf/bridge0/accept_ra").strip() == "0"
