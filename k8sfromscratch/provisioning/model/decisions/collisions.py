"""Finds two addresses or ranges of a cluster that collide, in IPv4 and IPv6.

Each has a kind, and `_COMPATIBLE` lists the kinds that may overlap. All other overlaps are collisions.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from itertools import combinations

from k8sfromscratch.core.network.load_balancers.address_pools import parse_range


class Kind(Enum):
    SEPARATE = "a range with its own routes, such as that of pods"
    NETWORK = "the network of the machines"
    POOL = "addresses that Services get"
    HOST = "the address of one host in the machines' network"
    TARGET = "an address to which clients connect; it can be that of a host"


_COMPATIBLE = (
    {Kind.NETWORK, Kind.POOL},
    {Kind.NETWORK, Kind.HOST},
    {Kind.NETWORK, Kind.TARGET},
    {Kind.HOST, Kind.TARGET},
    {Kind.TARGET},
)


@dataclass(frozen=True)
class Use:
    """`name` is the field or the owner. `addresses` is one address, a network, or `FIRST-LAST`."""

    kind: Kind
    name: str
    addresses: str


def check_collisions(uses: Iterable[Use]) -> None:
    """Raises ValueError for the first two uses that collide."""
    ranges = [(use, parse_range(use.addresses)) for use in uses]
    for (first, left), (second, right) in combinations(ranges, 2):
        overlaps = left.version == right.version and left.first <= right.last and right.first <= left.last
        if overlaps and {first.kind, second.kind} not in _COMPATIBLE:
            raise ValueError(
                f"{first.name} {first.addresses} and {second.name} {second.addresses} overlap: change one of them"
            )
