"""Evaluates the rules of a table for one packet, without a kernel.

It knows only the expressions that the rules use. The tests with real packets show that the kernel agrees.
"""

import re
from functools import cache
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from k8sfromscratch.core.network.nft_table import Table


class Packet(NamedTuple):
    """A packet of an established connection."""

    client: str
    server: str
    protocol: str
    port: int
    is_reply: bool
    from_bridge: bool
    to_bridge: bool


class _Done(Exception):
    """A verdict that ends the evaluation."""


def is_accepted(table: Table, packet: Packet) -> bool:
    try:
        _run_chain(table, "forward", _read_values(table.family, packet))
    except _Done as verdict:
        return verdict.args[0] == "accept"
    return True


def _run_chain(table: Table, chain: str, values: dict[str, str]) -> None:
    for rule in table.chains[chain]:
        verdict = _evaluate(table, rule, values)
        word, _, target = verdict.partition(" ")
        if word in ("accept", "drop"):
            raise _Done(word)
        if word in ("jump", "goto"):
            _run_chain(table, target, values)
        if word in ("goto", "return"):
            return


def _read_values(version: str, packet: Packet) -> dict[str, str]:
    """Returns the value of each expression for the packet."""
    return {
        f"ct original {version} saddr": packet.client,
        f"ct reply {version} saddr": packet.server,
        f"{version} saddr": packet.server if packet.is_reply else packet.client,
        f"{version} daddr": packet.client if packet.is_reply else packet.server,
        "ct protocol": packet.protocol,
        "meta l4proto": packet.protocol,
        "ct reply proto-src": str(packet.port),
        "th dport": "40000" if packet.is_reply else str(packet.port),
        "th sport": str(packet.port) if packet.is_reply else "40000",
        "ct direction": "reply" if packet.is_reply else "original",
        "ct state": "established",
        "iifname": '"cni0"' if packet.from_bridge else '"eth0"',
        "oifname": '"cni0"' if packet.to_bridge else '"eth0"',
        "icmpv6 type": "",
    }


@cache
def _compile_match(expressions: tuple[str, ...]) -> re.Pattern[str]:
    names = "|".join(re.escape(name) for name in sorted(expressions, key=len, reverse=True))
    return re.compile(rf"((?:{names})(?: \. (?:{names}))*) (vmap |!= |)(@\S+|\{{.*?\}}|\S+) ?")


def _evaluate(table: Table, rule: str, values: dict[str, str]) -> str:
    """Returns the rule's verdict, or an empty string if the packet does not match."""
    while rule:
        if re.match(r"(accept|drop|return|jump \S+|goto \S+)$", rule):
            return rule
        if counter := re.match(r"counter name \S+ ", rule):
            rule = rule[counter.end() :]
            continue
        found = _compile_match(tuple(values)).match(rule)
        assert found, f"unknown expression: {rule}"
        key = " . ".join(values[name] for name in found[1].split(" . "))
        if found[2] == "vmap ":
            return _look_up(table, found[3], key)
        has_value = _look_up(table, found[3], key) != ""
        if has_value == (found[2] == "!= "):
            return ""
        rule = rule[found.end() :]
    raise AssertionError("a rule without a verdict")


def _look_up(table: Table, collection: str, key: str) -> str:
    """Returns the key's verdict in a map, or "found" in a set."""
    if collection.startswith("@"):
        elements = table.elements[collection[1:]]
        return elements[key] or "found" if key in elements else ""
    for entry in collection.strip("{} ").split(", "):
        element, _, verdict = entry.partition(" : ")
        if _contains(element, key):
            return verdict or "found"
    return ""


@cache
def _contains(element: str, key: str) -> bool:
    if element == key:
        return True
    if not key:
        return False
    if "/" in element:
        return ip_address(key) in ip_network(element)
    first, dash, last = element.partition("-")
    if not dash or not last[0].isalnum():
        return False
    if first.isdigit():
        return int(first) <= int(key) <= int(last)
    low, high, value = ip_address(first), ip_address(last), ip_address(key)
    return low.version == value.version and int(low) <= int(value) <= int(high)
