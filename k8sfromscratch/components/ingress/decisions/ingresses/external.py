"""Decides which addresses an ExternalName may have: only those outside of the cluster.

The owner of a name can let it point to any address. Requests from outside could otherwise reach services that listen only
for the machine itself, the metadata service of a cloud, or Services of other namespaces (CVE-2021-25740).
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from k8sfromscratch.api.nodes import node_addresses, pod_cidrs
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.core.network.families import parse_address, parse_network, read_addresses

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network
THIS_NETWORK = IPv4Network("0.0.0.0/8")
"""Linux connects to itself for 0.0.0.0 (RFC 1122 §3.2.1.3)."""
TRANSLATED = (IPv6Network("64:ff9b::/96"), IPv6Network("::/96"))
"""IPv6 addresses that end with an IPv4 address (RFC 6052, RFC 4291 §2.5.5.1)."""


def is_external(text: str, networks: Iterable[Network], is_cluster_ip: Callable[[str], bool]) -> bool:
    """Returns whether an IP address is outside of the cluster. `networks` are those of its nodes and pods."""
    address = _find_ipv4(parse_address(text.partition("%")[0]))
    special = address.is_loopback or address.is_link_local or address.is_multicast or address.is_unspecified
    if special or address.is_reserved or address in THIS_NETWORK:
        return False
    return not is_cluster_ip(str(address)) and not any(address in network for network in networks)


def list_networks(nodes: Iterable[Object]) -> list[Network]:
    """Returns the addresses of the nodes, and the networks of their pods."""
    found: list[Network] = []
    for node in nodes:
        # A node writes any text as its address. With a range, it could block all external names.
        addresses = node_addresses(node)
        texts = read_addresses((*addresses.get("InternalIP", ()), *addresses.get("ExternalIP", ())))
        for text in (*texts, *pod_cidrs(node)):
            with suppress(ValueError):
                found.append(parse_network(text, strict=False))
    return found


def shrink_node(node: Object) -> Object:
    """Keeps only what `list_networks` needs. The list of images is long."""
    networks, addresses = spec_of(node).get("podCIDRs"), status_of(node).get("addresses")
    return {"metadata": node["metadata"], "spec": {"podCIDRs": networks}, "status": {"addresses": addresses}}


def _find_ipv4(address: Address) -> Address:
    """Returns the IPv4 address that an IPv6 address contains, or the address itself."""
    if isinstance(address, IPv4Address):
        return address
    if address.ipv4_mapped:
        return address.ipv4_mapped
    if int(address) > 1 and any(address in network for network in TRANSLATED):
        return IPv4Address(int(address) & 0xFFFFFFFF)
    return address
