"""Peers of a WireGuard device: compares those that `wg` shows with the nodes, and returns the commands that update them."""

from collections.abc import Iterable, Mapping

from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.overlay_entries import Peer


@record
class Tunnel:
    """The tunnel to one node."""

    endpoint: str
    """`192.0.2.1:51820` or `[2001:db8::1]:51820`."""
    subnet: str
    """Packets to and from these addresses use the tunnel."""


def build_tunnels(peers: Iterable[Peer], port: int) -> dict[str, Tunnel]:
    """Returns the tunnels by the public key of their node."""
    return {
        peer.public_key: Tunnel(
            f"[{peer.public_ip}]:{port}" if ":" in peer.public_ip else f"{peer.public_ip}:{port}", peer.subnet
        )
        for peer in peers
    }


def parse_dump(text: str) -> dict[str, Tunnel]:
    """Parses the output of `wg show DEVICE dump`. Its first line describes the device."""
    found = {}
    for line in text.splitlines()[1:]:
        key, _, endpoint, allowed_ips, *_ = line.split("\t")
        found[key] = Tunnel(endpoint, allowed_ips)
    return found


def build_commands(device: str, present: Mapping[str, Tunnel], target: Mapping[str, Tunnel]) -> list[list[str]]:
    """Returns the arguments of `wg` for each change. Removes peers first, because a subnet belongs to one peer."""
    removed = [["set", device, "peer", key, "remove"] for key in present if key not in target]
    changed = [
        ["set", device, "peer", key, "endpoint", tunnel.endpoint, "allowed-ips", tunnel.subnet]
        for key, tunnel in target.items()
        if present.get(key) != tunnel
    ]
    return removed + changed
