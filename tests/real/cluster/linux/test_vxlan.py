"""A VXLAN device in a network namespace of the real kernel: its parameters and entries."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Callable

import pytest

from k8sfromscratch.linux.host_routes import DeviceError, HostRoutes

NAMESPACE = f"kfs-test-vxlan-{os.getpid()}"

SCRIPT = """
import asyncio, json, socket, sys
from k8sfromscratch.core.network.overlay_entries import Peer, build_entries, compute_changes
from k8sfromscratch.linux.host_routes import HostRoutes
from k8sfromscratch.linux.vxlan import VxlanDevice, derive_mac

version, name, CIDR, subnets, nodes = json.loads(sys.argv[1])

async def main():
    device, routes = VxlanDevice(name, version), HostRoutes(version)
    found = await routes.find_uplink(nodes[0])
    uplink, mtu = found.device, found.mtu
    address = subnets[0].partition("/")[0]
    settings = dict(vni=1, port=8472, local_ip=nodes[0], uplink=uplink, mtu=mtu - 70, address=address)
    await device.ensure(**settings)
    first = build_entries([Peer("b", subnets[1], nodes[1], "aa:bb:cc:dd:ee:02"), Peer("c", subnets[2], nodes[2], "aa:bb:cc:dd:ee:03")])
    await device.apply(compute_changes(await device.present(CIDR), first))
    assert compute_changes(await device.present(CIDR), first).empty
    assert device.mac == derive_mac(socket.gethostname(), nodes[0]) != derive_mac(socket.gethostname(), nodes[1])
    index = device.index
    await device.ensure(**settings)
    assert device.index == index, "a second ensure made the device anew"
    assert compute_changes(await device.present(CIDR), first).empty
    second = build_entries([Peer("b", subnets[1], nodes[3], "aa:bb:cc:dd:ee:09")])
    await device.apply(compute_changes(await device.present(CIDR), second))
    assert compute_changes(await device.present(CIDR), second).empty
    await device.ensure(**{**settings, "vni": 1, "port": 4789})
    assert (await device.present(CIDR)).fdb == {}
    await device.apply(compute_changes(await device.present(CIDR), second))
    print(json.dumps({"mtu": mtu}))

asyncio.run(main())
"""


IPV4 = (
    4,
    "flannel.1",
    "10.244.0.0/16",
    [f"10.244.{n}.0/24" for n in (1, 2, 3)],
    [f"192.0.2.{n}" for n in (1, 2, 3, 9)],
)
IPV6 = (
    6,
    "flannel-v6.1",
    "fd00:10:244::/56",
    [f"fd00:10:244:{n}::/64" for n in (1, 2, 3)],
    [f"fd00:2::{n}" for n in (1, 2, 3, 9)],
)


@pytest.fixture
def namespace(needs: Callable[..., None]) -> None:
    needs("ip", root=True)


@pytest.mark.parametrize("family", [IPV4, IPV6], ids=["IPv4", "IPv6"])
def test_the_kernel_has_the_device_and_its_entries(
    namespace: None, family: tuple[int, str, str, list[str], list[str]]
) -> None:
    def ip(*argv: str) -> None:
        subprocess.run(["ip", *argv], check=True)

    ip("netns", "add", NAMESPACE)
    try:
        ip("-n", NAMESPACE, "link", "add", "v0", "type", "veth", "peer", "name", "v1")
        ip("-n", NAMESPACE, "addr", "add", "192.0.2.1/24", "dev", "v0")
        ip("-n", NAMESPACE, "addr", "add", "fd00:2::1/64", "dev", "v0", "nodad")
        ip("-n", NAMESPACE, "link", "set", "v0", "up")
        ip("-n", NAMESPACE, "link", "set", "v1", "up")
        done = subprocess.run(
            ["ip", "netns", "exec", NAMESPACE, sys.executable, "-c", SCRIPT, json.dumps(family)],
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, done.stderr
        shown = subprocess.run(
            ["ip", "-n", NAMESPACE, "-j", "-d", "link", "show", family[1]], check=True, capture_output=True, text=True
        )
        link = json.loads(shown.stdout)[0]
        assert link["mtu"] == json.loads(done.stdout)["mtu"] - 70
        assert link["linkinfo"]["info_data"]["port"] == 4789 and link["linkinfo"]["info_data"]["learning"] is False
    finally:
        ip("netns", "del", NAMESPACE)


def test_the_error_contains_an_address_without_an_interface(needs: Callable[..., None]) -> None:
    needs("ip")
    with pytest.raises(DeviceError, match=r"203\.0\.113\.77"):
        asyncio.run(HostRoutes().find_uplink("203.0.113.77"))
