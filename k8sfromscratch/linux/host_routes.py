"""Reads and writes the routes of this machine, and finds the interface that leads to other nodes."""

from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import ip_network

from k8sfromscratch.linux.command import run_command
from k8sfromscratch.linux.iproute import read_entries

PROTOCOL = 98
"""Marks routes of flanneld, which `ip route` shows as `proto 98`. Routes of administrators and routing programs have other
numbers, and remain. The preflight of the provisioner knows this number too.
"""


class DeviceError(OSError):
    """The kernel rejected a request, or a device is missing. The message describes it."""


@dataclass(frozen=True, slots=True)
class Uplink:
    """The interface with this machine's address for other nodes."""

    device: str
    mtu: int
    networks: tuple[str, ...]
    """Address ranges that the interface reaches without a router."""


async def read_routes(device: str, cluster_cidr: str, *selector: str) -> dict[str, str]:
    """Returns the routes through a device to subnets of the cluster, with their gateways. The gateway is empty if the
    device itself leads to the subnet. Raises CommandError.
    """
    family = f"-{ip_network(cluster_cidr).version}"
    routes = await read_entries("ip", family, "route", "show", "root", cluster_cidr, "dev", device, *selector)
    return {str(ip_network(route["dst"])): route.get("gateway", "") for route in routes}


class HostRoutes:
    """flanneld's routes of one IP family. The methods raise CommandError."""

    def __init__(self, version: int = 4) -> None:
        """`version` is 4 or 6."""
        self._version = version
        self._ip = ("ip", f"-{version}")

    async def find_uplink(self, address: str) -> Uplink:
        """Returns the interface that has this address. Raises DeviceError."""
        for link in reversed(await read_entries(*self._ip, "address", "show")):
            entries = [entry for entry in link.get("addr_info", ()) if entry]
            if any(entry["local"] == address for entry in entries):
                networks = (ip_network((entry["local"], entry["prefixlen"]), strict=False) for entry in entries)
                return Uplink(link["ifname"], link["mtu"], tuple(map(str, networks)))
        flag = "--public-ip" if self._version == 4 else "--public-ipv6"
        raise DeviceError(f"no interface has the address {address}; set {flag} or the node's InternalIP correctly")

    async def read(self, device: str, cluster_cidr: str) -> dict[str, str]:
        """Like `read_routes`, but omits the routes of other programs."""
        return await read_routes(device, cluster_cidr, "proto", str(PROTOCOL))

    async def put(self, device: str, routes: Mapping[str, str]) -> None:
        """Adds routes, or replaces those to the same subnets, also if they use another interface."""
        for subnet, gateway in routes.items():
            way = ("via", gateway) if gateway else ()
            await run_command(*self._ip, "route", "replace", subnet, *way, "dev", device, "proto", str(PROTOCOL))

    async def remove(self, device: str, routes: Mapping[str, str]) -> None:
        """Removes routes. Ignores those that do not exist."""
        for subnet in routes:
            await run_command(*self._ip, "route", "flush", "exact", subnet, "dev", device, "proto", str(PROTOCOL))
