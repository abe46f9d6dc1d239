"""Assigns the address ranges of simulated nodes' pods.

A node keeps its range if a cluster starts again with more nodes:

    nodes 1 to 1,024       10.244.0.0/24 … 10.247.255.0/24
    up to 3,072            10.248.0.0/24 … 10.255.255.0/24
    up to 8,192            10.224.0.0/24 … 10.243.255.0/24
"""

from ipaddress import IPv4Network
from itertools import chain, islice

_SMALL, _LARGE = IPv4Network("10.244.0.0/14"), IPv4Network("10.224.0.0/11")
_NODE_PREFIX = 24


def find_pod_network(nodes: int) -> IPv4Network:
    """Returns the network of the pods of so many nodes.

    The apiserver opens no connections to it. It is small if possible, because users run real webhooks at other addresses.
    """
    return _SMALL if nodes <= 2 ** (_NODE_PREFIX - _SMALL.prefixlen) else _LARGE


def list_pod_ranges(nodes: int, network: IPv4Network | None = None) -> list[IPv4Network]:
    """Returns a /24 for each node, by default from `find_pod_network`. Raises ValueError if the network is too small."""
    first = (network or _SMALL).network_address
    network = network or find_pod_network(nodes)
    later = (each for each in network.subnets(new_prefix=_NODE_PREFIX) if each.network_address >= first)
    earlier = (each for each in network.subnets(new_prefix=_NODE_PREFIX) if each.network_address < first)
    ranges = list(islice(chain(later, earlier), nodes))
    if len(ranges) < nodes:
        raise ValueError(f"{network} holds {len(ranges)} ranges of 256 addresses, too few for {nodes} nodes")
    return ranges


def list_spare_ranges(nodes: int) -> dict[str, int]:
    """Returns the ranges of the pods' network that so many nodes leave free, each with its number among all ranges."""
    ranges = list_pod_ranges(2 ** (_NODE_PREFIX - find_pod_network(nodes).prefixlen))
    return {str(pod_range): number for number, pod_range in enumerate(ranges) if number >= nodes}


def build_node_address(number: int) -> str:
    """Returns the address of the node that has the range with this number."""
    return f"172.18.{number // 250}.{number % 250 + 2}"
