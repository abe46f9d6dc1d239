"""IP families of a cluster: one range for each family, the family of an address, and the parsers for addresses."""

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network


def parse_address(text: str) -> IPv4Address | IPv6Address:
    """Returns the address. Its text is safe in the configuration of another program. Raises ValueError."""
    return ip_address(_reject_zone(text))


def parse_network(text: str, *, strict: bool = True) -> IPv4Network | IPv6Network:
    """Like `parse_address` for a range. With `strict`, the address must be the first one of the range."""
    return ip_network(_reject_zone(text), strict=strict)


def is_ip(text: str) -> bool:
    """Returns whether a host is an IP address instead of a name. An IPv6 address may have a zone."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def unmap_address(text: str) -> IPv4Address | IPv6Address:
    """Like `parse_address`, but returns the IPv4 address for `::ffff:192.0.2.1`, as programs in Go do."""
    address = parse_address(text)
    return (address.ipv4_mapped if isinstance(address, IPv6Address) else None) or address


def read_addresses(texts: Iterable[str]) -> Iterator[str]:
    """Yields the addresses in their canonical spelling and omits other texts. For statuses, which can contain any."""
    for text in texts:
        with contextlib.suppress(ValueError):
            yield str(parse_address(text))


def _reject_zone(text: str) -> str:
    """`ipaddress` accepts almost any text as the zone of an IPv6 address (`fe80::1%eth0`), and prints it again."""
    if "%" in str(text):
        raise ValueError(f"{text!r} must not have a zone")
    return text


def get_version(address: str) -> int:
    """Returns 4 or 6 for an address or a range."""
    return 6 if ":" in address else 4


def name_family(address: str) -> str:
    """Returns "IPv4" or "IPv6", as in `ipFamilies` and `addressType`."""
    return f"IPv{get_version(address)}"


def select_family(addresses: Iterable[str], version: int) -> list[str]:
    """Returns the addresses or ranges of one family."""
    return [address for address in addresses if get_version(address) == version]


def order_families(addresses: Iterable[str], version: int) -> tuple[str, ...]:
    """Returns one address of each family, with that of the family `version` first."""
    known = [*addresses]
    found = (select_family(known, each) for each in ((4, 6) if version == 4 else (6, 4)))
    return tuple(same_family[0] for same_family in found if same_family)


def format_host(address: str, port: int) -> str:
    """Returns the address and port as in a URL: `192.0.2.1:80` or `[2001:db8::1]:80`."""
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def check_cluster_cidrs(values: Sequence[str]) -> list[str]:
    """Returns the ranges in their usual notation. Raises ValueError if they are not one range, or one of each family."""
    networks = [parse_network(value) for value in values]
    if len({network.version for network in networks}) != len(networks) or not networks:
        raise ValueError(f"one range, or one for each IP family, is needed, not {', '.join(values) or 'none'}")
    return [str(network) for network in networks]
