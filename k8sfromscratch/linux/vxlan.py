"""Manages a VXLAN device and its routes, neighbors and forwarding entries (RFC 7348)."""

import hashlib
import socket
from ipaddress import ip_interface
from itertools import pairwise

from k8sfromscratch.core.network.overlay_entries import Changes, Entries
from k8sfromscratch.linux.command import run_command
from k8sfromscratch.linux.host_routes import read_routes
from k8sfromscratch.linux.iproute import find_device, read_addresses, read_entries, remove_device, run_batch


def derive_mac(hostname: str, local_ip: str) -> str:
    """Returns a locally administered address. udev would derive one from /etc/machine-id, which cloned machines share."""
    return "02:" + hashlib.sha256(f"{hostname} {local_ip}".encode()).digest()[:5].hex(":")


class VxlanDevice:
    """A VXLAN device in the current network namespace, for one IP family. The methods raise CommandError.

    The device remains when the process ends, so that pods keep their connections while flannel restarts.
    """

    def __init__(self, name: str, version: int = 4) -> None:
        """`version` is 4 or 6. Both the pods and the tunnel endpoints have addresses of this family."""
        self._version = version
        self.name = name
        self.index = 0
        self.mac = ""

    async def ensure(self, *, vni: int, port: int, local_ip: str, uplink: str, mtu: int, address: str) -> None:
        """Creates and activates the device with exactly this address, as /32 or /128.

        Replaces an existing device with other parameters.
        """
        parameters = {"id": str(vni), "dstport": str(port), "local": local_ip}
        link = await self._read_link() if find_device(self.name) else {}
        if "vxlan" not in link or not parameters.items() <= link.items():
            await remove_device(self.name)
            words = [word for pair in parameters.items() for word in pair]
            created = (self.name, "address", derive_mac(socket.gethostname(), local_ip))
            await run_command("ip", "link", "add", *created, "type", "vxlan", *words, "dev", uplink, "nolearning")
            link = await self._read_link()
        self.index, self.mac = find_device(self.name) or 0, link["link/ether"]
        wanted, device = ip_interface(address), ("dev", self.name)
        held = {each for each in map(ip_interface, await read_addresses(self.name)) if each.version == self._version}
        commands = [["address", "delete", str(old), *device] for old in held - {wanted}]
        if wanted not in held:
            # No other node answers a search for duplicates, and it takes a second.
            commands.append(["address", "add", str(wanted), *device, *["nodad"] * (self._version == 6)])
        await run_batch("ip", [*commands, ["link", "set", *device, "mtu", str(mtu), "up"]])

    async def present(self, cluster_cidr: str) -> Entries:
        """Returns the entries that the kernel currently has for this device."""
        routes = await read_routes(self.name, cluster_cidr)
        neighbors = await read_entries(
            "ip", f"-{self._version}", "neighbor", "show", "dev", self.name, "nud", "permanent"
        )
        fdb = await read_entries("bridge", "fdb", "show", "dev", self.name)
        return Entries(
            {subnet: gateway for subnet, gateway in routes.items() if gateway},
            {entry["dst"]: entry.get("lladdr", "") for entry in neighbors},
            {entry["mac"]: entry["dst"] for entry in fdb if "dst" in entry},
        )

    async def apply(self, changes: Changes) -> None:
        """Applies the changes.

        Adds FDB entries and neighbors before routes, so that no route uses an unknown tunnel endpoint.
        """
        old, new, device = changes.remove, changes.put, ("dev", self.name)
        fdb = [["fdb", "delete", mac, *device, "dst", address, "self"] for mac, address in old.fdb.items()]
        fdb += [
            ["fdb", "replace", mac, *device, "dst", address, "self", "permanent"] for mac, address in new.fdb.items()
        ]
        await run_batch("bridge", fdb)
        commands = [["route", "delete", subnet, "via", gateway, *device] for subnet, gateway in old.routes.items()]
        commands += [["neighbor", "delete", address, *device] for address in old.neighbours]
        for address, mac in new.neighbours.items():
            commands.append(["neighbor", "replace", address, "lladdr", mac, *device, "nud", "permanent"])
        for subnet, gateway in new.routes.items():
            commands.append(["route", "replace", subnet, "via", gateway, *device, "proto", "static", "onlink"])
        await run_batch("ip", commands)

    async def _read_link(self) -> dict[str, str]:
        """Maps each word about the device to the next one. Unlike in JSON, the names are those that create a device."""
        shown = await run_command("ip", "-details", "link", "show", "dev", self.name)
        return dict(reversed([*pairwise(shown.stdout.decode(errors="replace").split())]))
