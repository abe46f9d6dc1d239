"""Selects the addresses of a machine on which node ports are open (`--nodeport-addresses` of kube-proxy)."""

from collections.abc import Iterable, Sequence

from k8sfromscratch.core.network.families import parse_address, parse_network

PRIMARY = "primary"
"""Stands for the node's InternalIP of each family. It is the default, and cannot be combined with ranges."""


def check_node_port_ranges(values: Sequence[str]) -> list[str]:
    """Returns the values. Raises ValueError if they are neither `primary` nor ranges."""
    if PRIMARY in values and len(values) > 1:
        raise ValueError(f"{PRIMARY} cannot be combined with ranges")
    if [*values] != [PRIMARY]:
        for value in values:
            parse_network(value)
    return [*values]


def select_node_port_addresses(ranges: Iterable[str], addresses: Iterable[str]) -> list[str]:
    """Returns the machine's addresses in the ranges.

    Loopback and link-local addresses are ignored, because packets to them never reach a pod.
    """
    networks = [parse_network(text) for text in ranges]
    found = []
    for text in addresses:
        address = parse_address(text)
        if not (address.is_loopback or address.is_link_local) and any(address in network for network in networks):
            found.append(text)
    return found
