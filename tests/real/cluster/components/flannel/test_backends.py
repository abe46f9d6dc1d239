"""The overlay's backends on two nodes, which are network namespaces: a pod of one node reaches a pod of the other."""

import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest

NODES = ("kfs-test-node-1", "kfs-test-node-2")
PROGRAM = """
import asyncio, json, subprocess, sys
from k8sfromscratch.components.flannel.backends import Place, build_backend
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.core.network.overlay_entries import Peer, family_of
from k8sfromscratch.linux.host_routes import HostRoutes
from k8sfromscratch.linux.vxlan import VxlanDevice

given = json.loads(sys.argv[1])
flags = FlannelFlags(kubeconfig_file="x", node_name="x", subnet_file=given["file"], **given["flags"])
family = family_of(given["cidr"])

async def main():
    device, routes = VxlanDevice("flannel.1", family.version), HostRoutes(family.version)
    backend = build_backend(family, device, routes, flags)
    for line in sys.stdin:  # the node's address, and then the data of the other node
        public_ip = json.loads(line)
        uplink = await routes.find_uplink(public_ip)
        place = Place(given["cidr"], given["subnet"], public_ip, uplink)
        data = await backend.prepare(place, uplink.mtu - backend.overhead_bytes)
        print(json.dumps(data), flush=True)
        # The kernel rejects the broadcast address as a gateway.
        odd = [Peer("odd", "10.244.7.0/24", "192.0.2.255", "aa:00:00:00:00:07", "B" * 42 + "A=")] * (family.version == 4)
        await backend.connect(place, [*odd, Peer("other", *json.loads(sys.stdin.readline()))])
        print("connected", flush=True)

is_wireguard = flags.backend == "wireguard"
if is_wireguard:  # This kernel may not have it. The program continues in the background until its device is deleted.
    subprocess.run(["wireguard-go", "flannel-wg"], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
try:
    asyncio.run(main())
finally:
    if is_wireguard:
        subprocess.run(["ip", "link", "delete", "flannel-wg"], check=True)
"""


def ip(*argv: str) -> str:
    return subprocess.run(["ip", *argv], check=True, capture_output=True, text=True).stdout


@contextmanager
def namespaces() -> Iterator[None]:
    try:
        for name in NODES:
            ip("netns", "add", name)
            ip("-n", name, "link", "set", "lo", "up")
        ip("link", "add", "up0", "netns", NODES[0], "type", "veth", "peer", "name", "up0", "netns", NODES[1])
        for i, name in enumerate(NODES, 1):
            ip("-n", name, "address", "add", f"192.0.2.{i}/24", "dev", "up0")
            ip("-n", name, "address", "add", f"fd00:2::{i}/64", "dev", "up0", "nodad")
            ip("-n", name, "link", "set", "up0", "up")
            ip("-n", name, "address", "add", f"10.244.{i}.1/32", "dev", "lo")
            ip("-n", name, "address", "add", f"fd00:10:244:{i}::1/128", "dev", "lo")
        yield
    finally:
        for name in NODES:
            subprocess.run(["ip", "netns", "delete", name], check=False)


@pytest.mark.parametrize(
    ("flags", "cidr", "device"),
    [
        ({"backend": "vxlan"}, "10.244.0.0/16", "flannel.1"),
        ({"backend": "vxlan", "direct_routing": True}, "10.244.0.0/16", "up0"),
        ({"backend": "host-gw"}, "10.244.0.0/16", "up0"),
        ({"backend": "host-gw"}, "fd00:10:244::/56", "up0"),
        ({"backend": "wireguard"}, "10.244.0.0/16", "flannel-wg"),
    ],
    ids=["vxlan", "direct routing", "host-gw", "host-gw IPv6", "wireguard"],
)
def test_pods_reach_each_other_also_after_a_node_got_another_address(
    needs: Callable[..., None], tmp_path: Any, flags: dict[str, Any], cidr: str, device: str
) -> None:
    needs("ip", "busybox", "wg", "wireguard-go", root=True)
    is_ipv6 = ":" in cidr
    subnets = [f"fd00:10:244:{i}::/64" if is_ipv6 else f"10.244.{i}.0/24" for i in (1, 2)]
    pods = [f"fd00:10:244:{i}::1" if is_ipv6 else f"10.244.{i}.1" for i in (1, 2)]
    nodes = ["fd00:2::1", "fd00:2::2"] if is_ipv6 else ["192.0.2.1", "192.0.2.2"]
    with namespaces(), ExitStack() as stack:
        programs = []
        for name, subnet in zip(NODES, subnets, strict=True):
            given = {"flags": flags, "cidr": cidr, "subnet": subnet, "file": str(tmp_path / name / "subnet.env")}
            # The sockets of wireguard-go have the name of the device, so each node needs its own directory.
            command = 'mkdir -p /run/wireguard; mount -t tmpfs none /run/wireguard; exec "$@"'
            argv = [
                "ip",
                "netns",
                "exec",
                name,
                "sh",
                "-c",
                command,
                "sh",
                sys.executable,
                "-c",
                PROGRAM,
                json.dumps(given),
            ]
            program = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            programs.append(stack.enter_context(program))

        def connect() -> None:
            for program, address in zip(programs, nodes, strict=True):
                print(json.dumps(address), file=program.stdin, flush=True)
            data = [json.loads(program.stdout.readline()) or {} for program in programs]
            for i, program in enumerate(programs):
                other = data[1 - i]
                peer = subnets[1 - i], nodes[1 - i], other.get("VtepMAC", ""), other.get("PublicKey", "")
                print(json.dumps(peer), file=program.stdin, flush=True)
            assert [program.stdout.readline() for program in programs] == ["connected\n"] * 2

        def ping() -> None:
            route = json.loads(ip("-n", NODES[0], "-j", "route", "get", pods[1]))[0]
            assert route["dev"] == device
            version = "-6" if is_ipv6 else "-4"
            command = ["busybox", "ping", version, "-c", "1", "-W", "60", "-I", pods[0], pods[1]]
            done = subprocess.run(["ip", "netns", "exec", NODES[0], *command], capture_output=True, text=True)
            assert done.returncode == 0, done.stdout + done.stderr

        connect()
        ping()
        if not is_ipv6:
            ip("-n", NODES[1], "address", "delete", "192.0.2.2/24", "dev", "up0")
            nodes[1] = "192.0.2.9"
            ip("-n", NODES[1], "address", "add", "192.0.2.9/24", "dev", "up0")
            connect()
            ping()
