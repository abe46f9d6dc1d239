"""Manages a VXLAN device and its routes, neighbors and forwarding entries through netlink (RFC 7348)."""

import errno
import ipaddress
from typing import Any

from pyroute2.netlink.exceptions import NetlinkError

from k8sfromscratch.core.network.overlay.entries import Changes, Entries
from k8sfromscratch.linux.host_routes import DeviceError
from k8sfromscratch.linux.netlink import Netlink

_NUD_PERMANENT = 0x80
_NTF_SELF = 0x02
_RTNH_F_ONLINK = 4
_RT_SCOPE_UNIVERSE = 0
_IFA_F_NODAD = 0x02
"""The address is usable at once. No other node answers a search for duplicates, and it takes a second."""


class VxlanDevice(Netlink):
    """A VXLAN device in the current network namespace, for one IP family.

    The device remains at the end of the context manager, so that pods keep their connections while flannel restarts.
    """

    def __init__(self, name: str, version: int = 4) -> None:
        """`version` is 4 or 6. Both the pods and the tunnel endpoints have addresses of this family."""
        super().__init__(version)
        self.name = name
        self.index = 0
        self.mac = ""

    async def ensure(self, *, vni: int, port: int, local_ip: str, uplink: int, mtu: int, address: str) -> None:
        """Creates and activates the device with exactly this address, as /32 or /128.

        Replaces an existing device with other parameters.
        """
        existing = await self._existing()
        if existing is not None and not self._has_parameters(existing, vni, port, local_ip):
            await self._ip.link("del", index=existing["index"])
            existing = None
        if existing is None:
            await self._ip.link(
                "add",
                ifname=self.name,
                kind="vxlan",
                vxlan_id=vni,
                vxlan_port=port,
                **{self._local_attribute: local_ip},
                vxlan_link=uplink,
                vxlan_learning=False,
            )
            existing = await self._existing()
            if existing is None:
                raise DeviceError(f"the kernel did not create the device {self.name}")
        self.index, self.mac = int(existing["index"]), str(existing.get("IFLA_ADDRESS"))
        await self._set_address(address)
        await self._ip.link("set", index=self.index, mtu=mtu, state="up")

    async def present(self, cluster_cidr: str) -> Entries:
        """Returns the entries that the kernel currently has for this device."""
        network: Any = ipaddress.ip_network(cluster_cidr)
        routes, neighbours, fdb = {}, {}, {}
        async for route in await self._ip.route("dump", family=self._family):
            if route.get("RTA_OIF") == self.index and route.get("RTA_GATEWAY") and route.get("RTA_DST"):
                subnet: Any = ipaddress.ip_network(f"{route.get('RTA_DST')}/{route['dst_len']}")
                if subnet.subnet_of(network):
                    routes[str(subnet)] = str(route.get("RTA_GATEWAY"))
        async for entry in await self._ip.neigh("dump", family=self._family, ifindex=self.index):
            if entry["ifindex"] == self.index and entry["state"] & _NUD_PERMANENT:
                neighbours[str(entry.get("NDA_DST"))] = str(entry.get("NDA_LLADDR"))
        async for entry in await self._ip.fdb("dump", ifindex=self.index):
            if entry["ifindex"] == self.index and entry.get("NDA_DST"):
                fdb[str(entry.get("NDA_LLADDR"))] = str(entry.get("NDA_DST"))
        return Entries(routes, neighbours, fdb)

    async def apply(self, changes: Changes) -> None:
        """Applies the changes.

        Adds FDB entries and neighbors before routes, so that no route uses an unknown tunnel endpoint.
        """
        for subnet, gateway in changes.remove.routes.items():
            await self._ignore_missing(self._ip.route("del", dst=subnet, gateway=gateway, oif=self.index))
        for address, mac in changes.remove.neighbours.items():
            await self._ignore_missing(
                self._ip.neigh("del", dst=address, lladdr=mac, ifindex=self.index, state=_NUD_PERMANENT)
            )
        for mac, public_ip in changes.remove.fdb.items():
            await self._ignore_missing(
                self._ip.fdb("del", lladdr=mac, dst=public_ip, ifindex=self.index, flags=_NTF_SELF)
            )
        for mac, public_ip in changes.put.fdb.items():
            await self._ip.fdb(
                "replace", lladdr=mac, dst=public_ip, ifindex=self.index, flags=_NTF_SELF, state=_NUD_PERMANENT
            )
        for address, mac in changes.put.neighbours.items():
            await self._ip.neigh("replace", dst=address, lladdr=mac, ifindex=self.index, state=_NUD_PERMANENT)
        for subnet, gateway in changes.put.routes.items():
            await self._ip.route(
                "replace", dst=subnet, gateway=gateway, oif=self.index, flags=_RTNH_F_ONLINK, scope=_RT_SCOPE_UNIVERSE
            )

    async def _existing(self) -> Any:
        found = await self._ip.link_lookup(ifname=self.name)
        return (await self._ip.link("get", index=found[0]))[0] if found else None

    async def _set_address(self, address: str) -> None:
        held, length_max = set(), ipaddress.ip_address(address).max_prefixlen
        async for entry in await self._ip.addr("dump", index=self.index, family=self._family):
            # The kernel assigns the link-local address of an IPv6 device.
            if entry["index"] == self.index and entry["scope"] == _RT_SCOPE_UNIVERSE:
                held.add((entry.get("IFA_LOCAL", entry.get("IFA_ADDRESS")), entry["prefixlen"]))
        for old, length in held - {(address, length_max)}:
            await self._ip.addr("del", index=self.index, address=old, prefixlen=length)
        if (address, length_max) not in held:
            flags = {"flags": _IFA_F_NODAD} if self._version == 6 else {}
            await self._ip.addr("add", index=self.index, address=address, prefixlen=length_max, **flags)

    @property
    def _local_attribute(self) -> str:
        return "vxlan_local" if self._version == 4 else "vxlan_local6"

    def _has_parameters(self, link: Any, vni: int, port: int, local_ip: str) -> bool:
        info = link.get("IFLA_LINKINFO")
        if info is None or info.get("IFLA_INFO_KIND") != "vxlan":
            return False
        data = info.get("IFLA_INFO_DATA")
        return bool(
            data.get("IFLA_VXLAN_ID") == vni
            and data.get("IFLA_VXLAN_PORT") == port
            and data.get(f"IFLA_{self._local_attribute.upper()}") == local_ip
        )

    @staticmethod
    async def _ignore_missing(request: Any) -> None:
        try:
            await request
        except NetlinkError as error:
            if error.code not in (errno.ENOENT, errno.ESRCH):
                raise
