"""VXLAN overlay: computes the kernel entries that a node needs to reach the pods of all other nodes.

The scheme and the annotations are flannel's, so that nodes with this program and nodes with flannel can communicate.
Each node has a subnet of the cluster's pod range (spec.podCIDR). It also has a VXLAN device `flannel.<VNI>` with the
first address of the subnet, /32. For each *other* node, the kernel needs three entries:

    route       10.244.2.0/24 via 10.244.2.0 dev flannel.1 onlink     to the node's pods, through its tunnel endpoint
    neighbor    10.244.2.0 has the MAC address <VtepMAC>              replaces ARP through the tunnel
    FDB         <VtepMAC> is reachable at <public IP>                 the destination of the UDP packets

IPv6 has its own device `flannel-v6.<VNI>` and the same entries. Its packets travel between the nodes' IPv6 addresses.
"""

import base64
import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from k8sfromscratch.api.nodes import pod_cidrs
from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.families import parse_address, parse_network, read_addresses

PREFIX = "flannel.alpha.coreos.com"
BACKEND_TYPE, KUBE_MANAGER = f"{PREFIX}/backend-type", f"{PREFIX}/kube-subnet-manager"
PUBLIC_IP = "public address"


class Family(NamedTuple):
    """What the overlay of one IP family is called: its device, its annotations, and its keyword in nftables."""

    version: int
    device: str
    """The name of the device without the VNI."""
    backend_data: str
    public_ip: str
    nft: str
    iptables: str
    multicast: str
    overhead_bytes: int
    """Headers of the outer packet: Ethernet 14, IPv4 20 or IPv6 40, UDP 8, VXLAN 8 (RFC 7348 §5)."""

    @property
    def table(self) -> str:
        """Name of the nftables table."""
        return f"flannel-ipv{self.version}"


IPV4 = Family(4, "flannel", f"{PREFIX}/backend-data", f"{PREFIX}/public-ip", "ip", "iptables", "224.0.0.0/4", 50)
IPV6 = Family(6, "flannel-v6", f"{PREFIX}/backend-v6-data", f"{PREFIX}/public-ipv6", "ip6", "ip6tables", "ff00::/8", 70)
FAMILIES = {family.version: family for family in (IPV4, IPV6)}

VXLAN, HOST_GATEWAY, WIREGUARD = "vxlan", "host-gw", "wireguard"
"""Backends, with flannel's names."""

BRIDGE = "cni0"
"""The bridge to which the pods of a node are connected."""


@record
class Peer:
    """The tunnel endpoint of another node. The backend `host-gw` needs no tunnel, so its peers have no keys."""

    node: str
    subnet: str
    public_ip: str
    vtep_mac: str = ""
    public_key: str = ""
    """Key of its WireGuard device, in base64."""

    @property
    def vtep_ip(self) -> str:
        return self.subnet.split("/", 1)[0]


@record
class Entries:
    """The kernel's entries for one VXLAN device."""

    routes: Mapping[str, str]
    """Subnet -> gateway."""
    neighbours: Mapping[str, str]
    """Tunnel address -> MAC address."""
    fdb: Mapping[str, str]
    """MAC address -> public IP."""


@record
class Changes:
    """Entries to remove, and entries to add or replace afterwards."""

    remove: Entries
    put: Entries

    @property
    def empty(self) -> bool:
        return not any(
            (
                *self.remove.routes,
                *self.remove.neighbours,
                *self.remove.fdb,
                *self.put.routes,
                *self.put.neighbours,
                *self.put.fdb,
            )
        )


def family_of(cidr: str) -> Family:
    """Returns the family of an address range. Raises ValueError if the range is not valid."""
    return FAMILIES[parse_network(cidr).version]


def build_annotations(
    backend: str, public_ip: str, data: Mapping[str, Any] | None, family: Family = IPV4
) -> dict[str, str]:
    """Returns the annotations that a node publishes about itself, in flannel's format.

    `data` is what other nodes need for the tunnel: VNI and VtepMAC for `vxlan`, PublicKey for `wireguard`.
    """
    return {
        BACKEND_TYPE: backend,
        family.backend_data: json.dumps(data, separators=(",", ":")),
        family.public_ip: public_ip,
        KUBE_MANAGER: "true",
    }


def read_subnet(node: Mapping[str, Any], family: Family = IPV4) -> str:
    """Returns the node's range of this family, or an empty string if it has none yet. Raises ValueError."""
    return next((subnet for subnet in pod_cidrs(node) if (":" in subnet) == (family is IPV6)), "")


def read_peer(node: Mapping[str, Any], vni: int, family: Family = IPV4, backend: str = VXLAN) -> Peer | None:
    """Reads a node's tunnel endpoint from its annotations.

    Returns None if the node has no subnet yet, another backend, or no tunnel endpoint with this VNI. Raises ValueError
    if the annotations are not valid.
    """
    name = node["metadata"]["name"]
    subnet = read_subnet(node, family)
    annotations = annotations_of(node)
    if not subnet or annotations.get(BACKEND_TYPE) != backend or family.public_ip not in annotations:
        return None
    try:
        data = {} if backend == HOST_GATEWAY else json.loads(annotations.get(family.backend_data) or "null")
        if not isinstance(data, dict):
            raise ValueError("backend-data is not an object")
        if backend == VXLAN and int(data.get("VNI", 1)) != vni:
            return None
        mac = _parse_mac(data.get("VtepMAC")) if backend == VXLAN else ""
        key = _parse_key(data.get("PublicKey")) if backend == WIREGUARD else ""
        address = parse_address(annotations.get(f"{family.public_ip}-overwrite") or annotations[family.public_ip])
        network = parse_network(subnet)
        if address.version != family.version:
            raise ValueError(f"{address} is not an IPv{family.version} address")
        if address.is_unspecified or address.is_loopback or address.is_multicast:
            raise ValueError(f"{address} is not the address of another machine")
        return Peer(name, str(network), str(address), mac, key)
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        raise ValueError(f"node {name}: its overlay annotations cannot be used: {error}") from error


def list_claims(node: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Returns the parts of a node's tunnel endpoints that no other node may have: (kind, canonical value).

    The kinds are PUBLIC_IP, `VtepMAC` and `PublicKey`. Omits values that `read_peer` rejects.
    """
    annotations, claims = annotations_of(node), set[tuple[str, str]]()
    for family in FAMILIES.values():
        texts = (annotations.get(key, "") for key in (family.public_ip, f"{family.public_ip}-overwrite"))
        claims.update((PUBLIC_IP, address) for address in read_addresses(filter(None, texts)))
        for kind, parse in (("VtepMAC", _parse_mac), ("PublicKey", _parse_key)):
            with suppress(KeyError, ValueError, TypeError, RecursionError):
                claims.add((kind, parse(json.loads(annotations[family.backend_data])[kind])))
    return claims


def check_subnet(peer: Peer, cluster_cidr: str) -> None:
    """Raises ValueError if the peer's subnet is not a part of the cluster's range. A route to it would divert other traffic."""
    subnet, cluster = parse_network(peer.subnet), parse_network(cluster_cidr)
    if subnet[0] not in cluster or subnet[-1] not in cluster:
        raise ValueError(f"node {peer.node}: its podCIDR {peer.subnet} is not in the cluster's range {cluster_cidr}")


def split_peers(peers: Iterable[Peer], networks: Iterable[str]) -> tuple[list[Peer], list[Peer]]:
    """Returns the peers in these networks, which need no router or tunnel, and all others."""
    found: tuple[list[Peer], list[Peer]] = [], []
    ranges = [parse_network(network) for network in networks]
    for peer in peers:
        is_direct = any(parse_address(peer.public_ip) in network for network in ranges)
        found[0 if is_direct else 1].append(peer)
    return found


def build_entries(peers: Iterable[Peer]) -> Entries:
    """Returns the entries for all peers."""
    routes, neighbours, fdb = {}, {}, {}
    for peer in peers:
        routes[peer.subnet] = peer.vtep_ip
        neighbours[peer.vtep_ip] = peer.vtep_mac
        fdb[peer.vtep_mac] = peer.public_ip
    return Entries(routes, neighbours, fdb)


def compute_changes(present: Entries, target: Entries) -> Changes:
    """Returns the changes from `present` to `target`.

    A changed entry is replaced, not removed first, so that no packet is lost.
    """

    def gone(now: Mapping[str, str], then: Mapping[str, str]) -> dict[str, str]:
        return {key: value for key, value in now.items() if key not in then}

    def new(now: Mapping[str, str], then: Mapping[str, str]) -> dict[str, str]:
        return {key: value for key, value in then.items() if now.get(key) != value}

    return Changes(
        remove=Entries(
            gone(present.routes, target.routes),
            gone(present.neighbours, target.neighbours),
            gone(present.fdb, target.fdb),
        ),
        put=Entries(
            new(present.routes, target.routes), new(present.neighbours, target.neighbours), new(present.fdb, target.fdb)
        ),
    )


def build_cni_config(
    subnets: Mapping[str, str], mtu: int, *, bridge: str = BRIDGE, name: str = "cbr0"
) -> dict[str, Any]:
    """Returns the node's CNI configuration: `bridge` with `host-local` addresses, `portmap` and `bandwidth`.

    `subnets` maps the cluster's range of each family to the node's. Pods get an address of each, in this order.

    The bridge plugin does not masquerade, since flannel does this with one rule for the cluster's range (`--ip-masq`).
    """
    return {
        "cniVersion": "0.3.1",
        "name": name,
        "plugins": [
            {
                "type": "bridge",
                "bridge": bridge,
                "mtu": mtu,
                "isGateway": True,
                "isDefaultGateway": True,
                "hairpinMode": True,
                "ipMasq": False,
                "ipam": {
                    "type": "host-local",
                    "ranges": [[{"subnet": str(parse_network(subnet))}] for subnet in subnets.values()],
                    "routes": [{"dst": cluster_cidr} for cluster_cidr in subnets],
                },
            },
            {"type": "portmap", "capabilities": {"portMappings": True}, "snat": True},
            {"type": "bandwidth", "capabilities": {"bandwidth": True}},
        ],
    }


def build_masquerade_rules(cluster_cidr: str) -> str:
    """Returns an nftables transaction that masquerades the pods' traffic to other networks and allows forwarding for
    pods.
    """
    family = family_of(cluster_cidr)
    path, pods = f"{family.nft} {family.table}", cluster_cidr
    source, destination = f"{family.nft} saddr", f"{family.nft} daddr"
    return "\n".join(
        (
            f"add table {path}",
            f"delete table {path}",
            f'add table {path} {{ comment "rules of k8sfromscratch\'s flannel" ; }}',
            f"add chain {path} postrtg {{ type nat hook postrouting priority srcnat ; }}",
            f"add rule {path} postrtg meta mark & 0x4000 == 0x4000 return",
            f"add rule {path} postrtg {source} {pods} {destination} {pods} return",
            f"add rule {path} postrtg {source} {pods} {destination} != {family.multicast} masquerade fully-random",
            f"add rule {path} postrtg {source} != {pods} {destination} {pods} return",
            f"add chain {path} forward {{ type filter hook forward priority filter ; policy accept ; }}",
            f"add rule {path} forward {source} {pods} accept",
            f"add rule {path} forward {destination} {pods} accept",
            "",
        )
    )


FORWARD_CHAIN = "FLANNEL-FWD"


def forward_commands(cluster_cidr: str) -> list[tuple[list[str], list[str]]]:
    """Returns pairs of iptables commands: a test, and the change to apply if the test fails.

    Docker sets the policy of the chain FORWARD to DROP. Then pods can communicate only if a rule in this chain allows
    it.
    """
    program = [family_of(cluster_cidr).iptables, "-w", "-t", "filter"]
    jump = ["FORWARD", "-m", "comment", "--comment", "flanneld forward", "-j", FORWARD_CHAIN]
    pairs = [
        ([*program, "-n", "-L", FORWARD_CHAIN], [*program, "-N", FORWARD_CHAIN]),
        ([*program, "-C", *jump], [*program, "-I", *jump]),
    ]
    for side in ("-s", "-d"):
        rule = [FORWARD_CHAIN, side, cluster_cidr, "-m", "comment", "--comment", "flanneld forward", "-j", "ACCEPT"]
        pairs.append(([*program, "-C", *rule], [*program, "-A", *rule]))
    return pairs


def _parse_mac(value: Any) -> str:
    parts = str(value).lower().split(":")
    if len(parts) != 6 or any(len(p) != 2 or not set(p) <= set("0123456789abcdef") for p in parts):
        raise ValueError(f"VtepMAC {value!r} is not a MAC address")
    if int(parts[0], 16) & 1 or set(parts) == {"00"}:  # the kernel replaces no FDB entries with these addresses
        raise ValueError(f"VtepMAC {value!r} is not the address of one device")
    return ":".join(parts)


def _parse_key(value: Any) -> str:
    key = base64.b64decode(str(value), validate=True)
    if len(key) != 32 or base64.b64encode(key).decode() != value:  # `wg` rejects unused bits that are not 0
        raise ValueError(f"PublicKey {value!r} is not a key of WireGuard")
    return str(value)
