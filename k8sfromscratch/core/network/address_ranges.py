"""Address ranges of IP blocks.

    10.0.0.0/24 except 10.0.0.64/26  ─►  10.0.0.0-10.0.0.63, 10.0.0.128-10.0.0.255

nftables rejects or merges overlapping intervals, depending on its version. The ranges are therefore disjoint.
"""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address
from typing import NamedTuple

from k8sfromscratch.core.network.families import parse_network


class AddressRange(NamedTuple):
    """All addresses from `first` to `last`, both included. `version` is 4 or 6."""

    version: int
    first: int
    last: int

    def __str__(self) -> str:
        kind = IPv4Address if self.version == 4 else IPv6Address
        return f"{kind(self.first)}-{kind(self.last)}" if self.first != self.last else str(kind(self.first))


def read_block(cidr: str, exceptions: Iterable[str] = ()) -> list[AddressRange]:
    """Returns the addresses of an `ipBlock`. Raises ValueError if a range is not valid."""
    whole = _read_range(cidr)
    found, first = [], whole.first
    for excepted in merge_ranges(map(_read_range, exceptions)):
        if excepted.version != whole.version or excepted.last < whole.first or excepted.first > whole.last:
            continue
        if excepted.first > first:
            found.append(AddressRange(whole.version, first, excepted.first - 1))
        first = excepted.last + 1
    if first <= whole.last:
        found.append(AddressRange(whole.version, first, whole.last))
    return found


def merge_ranges(ranges: Iterable[AddressRange]) -> list[AddressRange]:
    """Returns the same addresses as sorted ranges that neither overlap nor adjoin."""
    merged: list[AddressRange] = []
    for each in sorted(ranges):
        previous = merged[-1] if merged else None
        if previous is not None and previous.version == each.version and each.first <= previous.last + 1:
            merged[-1] = previous._replace(last=max(previous.last, each.last))
        else:
            merged.append(each)
    return merged


def _read_range(cidr: str) -> AddressRange:
    network = parse_network(cidr, strict=False)  # earlier releases of the API accepted host bits
    return AddressRange(network.version, int(network.network_address), int(network.broadcast_address))
