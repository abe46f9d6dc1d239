"""Backends of the overlay: how packets travel to the pods of another node. Names and annotations are flannel's.

    vxlan        in a tunnel (RFC 7348). With --direct-routing, nodes in the same network use routes instead.
    host-gw      by routes without a tunnel. All nodes must be in the same network.
    wireguard    in an encrypted tunnel. The kernel must support it.

Each IP family has its own backend object.
"""

import logging
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

from k8sfromscratch.common.records import record
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.flannel.decisions.overlay.wireguard import build_commands, build_tunnels, parse_dump
from k8sfromscratch.core.network import overlay_entries as overlay
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.linux.host_routes import DeviceError, HostRoutes, Uplink
from k8sfromscratch.linux.iproute import find_device
from k8sfromscratch.linux.vxlan import VxlanDevice

log = logging.getLogger(__name__)

WIREGUARD_OVERHEAD_BYTES = 80
"""Headers of the outer packet: IPv6 40, UDP 8, WireGuard 32."""


class UnreachablePeers(DeviceError):
    """Some nodes cannot be reached. The entries for all others are complete."""


@record
class Place:
    """This node in the overlay of one IP family."""

    cluster_cidr: str
    subnet: str
    public_ip: str
    uplink: Uplink

    @property
    def first_address(self) -> str:
        return self.subnet.partition("/")[0]


class Backend(Protocol):
    """Connects this node to others. The methods raise DeviceError or CommandError."""

    overhead_bytes: int
    """By how much packets of pods must be smaller than those of the uplink."""

    async def prepare(self, place: Place, mtu: int) -> Mapping[str, Any] | None:
        """Creates the device. Returns the data that other nodes need."""
        ...

    async def connect(self, place: Place, peers: Sequence[overlay.Peer]) -> None:
        """Updates the entries for all other nodes."""
        ...


class VxlanBackend:
    def __init__(self, family: overlay.Family, device: VxlanDevice, routes: HostRoutes, flags: FlannelFlags) -> None:
        self.overhead_bytes = family.overhead_bytes
        self._device, self._routes, self._flags = device, routes, flags

    async def prepare(self, place: Place, mtu: int) -> Mapping[str, Any]:
        await self._device.ensure(
            vni=self._flags.vni,
            port=self._flags.vxlan_port,
            local_ip=place.public_ip,
            uplink=place.uplink.device,
            mtu=mtu,
            address=place.first_address,
        )
        return {"VNI": self._flags.vni, "VtepMAC": self._device.mac}

    async def connect(self, place: Place, peers: Sequence[overlay.Peer]) -> None:
        networks = place.uplink.networks if self._flags.direct_routing else ()
        direct, tunneled = overlay.split_peers(peers, networks)
        stale = await _put_direct_routes(self._routes, place, direct)
        present = await self._device.present(place.cluster_cidr)
        changes = overlay.compute_changes(present, overlay.build_entries(tunneled))
        if not changes.empty:
            await self._device.apply(changes)
            log.info(
                "%s: %d peers; added routes %s, removed routes %s",
                self._device.name,
                len(tunneled),
                list(changes.put.routes),
                list(changes.remove.routes),
            )
        await self._routes.remove(place.uplink.device, stale)


class HostGatewayBackend:
    def __init__(self, routes: HostRoutes) -> None:
        self.overhead_bytes = 0
        self._routes = routes

    async def prepare(self, place: Place, mtu: int) -> None:
        return None

    async def connect(self, place: Place, peers: Sequence[overlay.Peer]) -> None:
        direct, others = overlay.split_peers(peers, place.uplink.networks)
        stale = await _put_direct_routes(self._routes, place, direct)
        await self._routes.remove(place.uplink.device, stale)
        if others:
            names = ", ".join(f"{peer.node} ({peer.public_ip})" for peer in others)
            raise UnreachablePeers(
                f"the backend host-gw cannot reach nodes in other networks: {names}; use vxlan with --direct-routing"
            )


class WireguardBackend:
    """Uses the program `wg`. Another program, such as wireguard-go, can create the device before."""

    def __init__(self, family: overlay.Family, routes: HostRoutes, flags: FlannelFlags) -> None:
        self.overhead_bytes = WIREGUARD_OVERHEAD_BYTES
        self._device = "flannel-wg" if family is overlay.IPV4 else "flannel-wg-v6"
        self._port = flags.wireguard_port + (family is overlay.IPV6)
        self._routes = routes
        self._key_file = Path(flags.subnet_file).with_name("wgkey")

    async def prepare(self, place: Place, mtu: int) -> Mapping[str, Any]:
        if not find_device(self._device):
            try:
                await run_command("ip", "link", "add", self._device, "type", "wireguard")
            except CommandError as error:
                raise DeviceError(f"the kernel does not support the backend wireguard: {error}") from error
        if not self._key_file.exists():
            key = (await run_command("wg", "genkey")).stdout
            self._key_file.parent.mkdir(parents=True, exist_ok=True)
            with os.fdopen(os.open(self._key_file, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
                file.write(key)
        await run_command("wg", "set", self._device, "listen-port", str(self._port), "private-key", str(self._key_file))
        length = 128 if ":" in place.first_address else 32
        await run_command("ip", "address", "replace", f"{place.first_address}/{length}", "dev", self._device)
        await run_command("ip", "link", "set", self._device, "mtu", str(mtu), "up")
        public_key = (await run_command("wg", "pubkey", stdin=self._key_file.read_bytes())).stdout
        return {"PublicKey": public_key.decode().strip()}

    async def connect(self, place: Place, peers: Sequence[overlay.Peer]) -> None:
        present = parse_dump((await run_command("wg", "show", self._device, "dump")).stdout.decode())
        for words in build_commands(self._device, present, build_tunnels(peers, self._port)):
            await run_command("wg", *words)
        there, wanted = await self._routes.read(self._device, place.cluster_cidr), {peer.subnet for peer in peers}
        await self._routes.put(self._device, {subnet: "" for subnet in wanted if subnet not in there})
        await self._routes.remove(self._device, {subnet: "" for subnet in there if subnet not in wanted})


def build_backend(
    family: overlay.Family, device: VxlanDevice, routes: HostRoutes, flags: FlannelFlags
) -> VxlanBackend | HostGatewayBackend | WireguardBackend:
    """Returns the backend that --backend names. Only `vxlan` uses `device`."""
    if flags.backend == overlay.HOST_GATEWAY:
        return HostGatewayBackend(routes)
    if flags.backend == overlay.WIREGUARD:
        return WireguardBackend(family, routes, flags)
    return VxlanBackend(family, device, routes, flags)


async def _put_direct_routes(routes: HostRoutes, place: Place, peers: Sequence[overlay.Peer]) -> dict[str, str]:
    """Adds routes to these peers. Returns the routes that are no longer needed."""
    present, wanted = await routes.read(place.uplink.device, place.cluster_cidr), {p.subnet: p.public_ip for p in peers}
    changed = {subnet: gateway for subnet, gateway in wanted.items() if present.get(subnet) != gateway}
    for subnet, gateway in changed.items():
        try:
            await routes.put(place.uplink.device, {subnet: gateway})
            log.info("added a direct route to %s through %s", subnet, gateway)
        except CommandError as error:  # each node chooses its own address, so this must not affect other routes
            log.error("cannot add a direct route to %s through %s: %s", subnet, gateway, error)
    return {subnet: gateway for subnet, gateway in present.items() if subnet not in wanted}
