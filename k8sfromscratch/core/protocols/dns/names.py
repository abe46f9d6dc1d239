"""Domain names: text, zones, and the reverse names of addresses.

A name is a tuple of labels without the root: ("www", "example", "org"). The root zone `.` is the empty tuple, and contains
all names.
"""

import ipaddress
from collections.abc import Iterable, Sequence

Name = tuple[str, ...]

IPv4_REVERSE: Name = ("in-addr", "arpa")
IPv6_REVERSE: Name = ("ip6", "arpa")
ROOT: Name = ()


def parse_name(text: str) -> Name:
    """Returns the name in lower case. Raises ValueError if a label is empty, or if a part is too long."""
    stripped = text.lower().removesuffix(".")
    if not stripped:
        return ROOT
    name = tuple(stripped.split("."))
    if not all(0 < len(label) < 64 for label in name) or len(stripped) > 253:
        raise ValueError(f"{text!r} is not a domain name")
    return name


def format_name(name: Name) -> str:
    """Returns the text of a name with the dot of the root: `www.example.org.`"""
    return ".".join(name) + "."


def is_below(name: Name, zone: Name) -> bool:
    """Returns whether the zone contains the name. A zone contains its own name."""
    return not zone or name[-len(zone) :] == zone


def find_zone(name: Name, zones: Iterable[Name]) -> Name | None:
    """Returns the longest zone that contains the name, or None."""
    found = None
    for zone in zones:
        if is_below(name, zone) and (found is None or len(zone) > len(found)):
            found = zone
    return found


def parse_zones(text: str) -> list[Name]:
    """Returns the zone of a name, or the reverse zones of an address range: `10.0.0.0/8` is `10.in-addr.arpa`.

    A range that does not end at a label has several zones. Raises ValueError.
    """
    if "/" not in text:
        return [parse_name(text)]
    network = ipaddress.ip_network(text, strict=False)
    step = 8 if network.version == 4 else 4
    prefix = -(-network.prefixlen // step) * step
    return [
        reverse_name(str(part.network_address))[-(prefix // step) - 2 :] for part in network.subnets(new_prefix=prefix)
    ]


def reverse_name(address: str) -> Name:
    """Returns the name whose PTR records belong to an address. Raises ValueError."""
    return tuple(ipaddress.ip_address(address).reverse_pointer.split("."))


def parse_reverse_name(name: Name) -> str | None:
    """Returns the address of a name below in-addr.arpa or ip6.arpa, or None if the name has no complete address."""
    try:
        if name[-2:] == IPv4_REVERSE and len(name) == 6:
            return str(ipaddress.IPv4Address(".".join(reversed(name[:4]))))
        if name[-2:] == IPv6_REVERSE and len(name) == 34 and all(len(digit) == 1 for digit in name[:32]):
            return str(ipaddress.IPv6Address(int("".join(reversed(name[:32])), 16)))
    except ValueError:
        pass
    return None


def join_names(texts: Sequence[str], default: Sequence[Name]) -> tuple[Name, ...]:
    """Returns the zones of a directive's arguments, or `default` without arguments. Raises ValueError."""
    return tuple(zone for text in texts for zone in parse_zones(text)) if texts else tuple(default)
