"""Reads a machine's addresses and routes from the tables in /proc/net, if it has no program `ip` yet.

The tables have only the main routes, and no device for an IPv4 address. Source: proc_net(5).
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from itertools import pairwise

PRINT_TABLES = (
    'command -v ip >/dev/null || for table in fib_trie route if_inet6 ipv6_route; do sed "s/^/proc_$table=/"'
    " /proc/net/$table 2>/dev/null; done"
)
"""A shell command. It prints nothing if the machine has `ip`."""
_TEMPORARY = 0x01
_GLOBAL_SCOPE = 0
_REJECT = 0x0200
_LOCAL = 0x80000000


@dataclass(frozen=True)
class Interfaces:
    """The pairs have a device as their second part. `global_addresses` are those at which other machines may reach it."""

    addresses: tuple[tuple[str, str], ...] = ()
    global_addresses: tuple[tuple[str, str], ...] = ()
    routes: tuple[tuple[str, str], ...] = ()
    default_device: str = ""
    has_ipv6_default: bool = False


def parse_tables(values: Mapping[str, Sequence[str]]) -> Interfaces:
    """`values` has the output of `PRINT_TABLES` by key. Without it, the result is empty."""
    routes = list(_parse_routes(values.get("proc_route", ())[1:]))
    routes_ipv6 = list(_parse_routes_ipv6(values.get("proc_ipv6_route", ())))
    local = dict.fromkeys(
        IPv4Address(leaf.split()[-1])
        for leaf, kind in pairwise(values.get("proc_fib_trie", ()))
        if kind.split() == ["/32", "host", "LOCAL"] and leaf.lstrip().startswith("|--")
    )
    addresses = [(str(address), _find_device(address, routes)) for address in local]
    usable = [pair for pair in addresses if not pair[0].startswith("127.")]
    for digits, _, _, scope, flags, device in map(str.split, values.get("proc_if_inet6", ())):
        addresses.append((str(IPv6Address(int(digits, 16))), device))
        if int(scope, 16) == _GLOBAL_SCOPE and not int(flags, 16) & _TEMPORARY:
            usable.append(addresses[-1])
    all_routes = [(network, device) for network, device, _ in routes] + routes_ipv6
    return Interfaces(
        tuple(addresses),
        tuple(usable),
        tuple((str(network), device) for network, device in all_routes if network.prefixlen),
        next((device for network, device, _ in routes if not network.prefixlen), ""),
        any(not network.prefixlen for network, _ in routes_ipv6),
    )


def _parse_routes(lines: Sequence[str]) -> Iterator[tuple[IPv4Network, str, bool]]:
    """Yields the range, the device, and whether there is no gateway. Both supported architectures are little-endian."""
    for device, destination, gateway, _, _, _, _, mask, *_ in map(str.split, lines):
        network = IPv4Network((bytes.fromhex(destination)[::-1], int(mask, 16).bit_count()))
        yield network, device, not int(gateway, 16)


def _parse_routes_ipv6(lines: Sequence[str]) -> Iterator[tuple[IPv6Network, str]]:
    for destination, length, *_, flags, device in map(str.split, lines):
        network = IPv6Network((int(destination, 16), int(length, 16)))
        if not int(flags, 16) & (_REJECT | _LOCAL) and not network.is_multicast:
            yield network, device


def _find_device(address: IPv4Address, routes: Sequence[tuple[IPv4Network, str, bool]]) -> str:
    """Returns the device of the narrowest network of the address. One without a network is on the default route's."""
    if address.is_loopback:
        return "lo"
    matching = [route for route in routes if address in route[0]]
    return max(matching, key=lambda route: (route[2], route[0].prefixlen))[1] if matching else ""
