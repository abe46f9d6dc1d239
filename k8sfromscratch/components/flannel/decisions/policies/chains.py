"""Writes the merged rules of a pod as nftables chains.

    ingress-…      @pods-1 return                    peers that may use all ports
                   tcp port: 80 ─► goto peers-2      one lookup for the port …
                             81 ─► return            (open to everyone)
                   goto ingress-denied
    peers-2        @pods-2 return                    … and one for the peer
                   goto ingress-denied

`return` allows the packet. The names contain a hash of the content, so that pods with equal rules share their chains.

All rules read the addresses and ports of the connection, not those of the packet. Replies are therefore judged like the
request, and a changed policy also applies to existing connections. In the connection's entry, `original saddr` is the
client, and `reply saddr` is the server that kube-proxy has selected, not the Service.
"""

import base64
import hashlib
from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby
from typing import NamedTuple

from k8sfromscratch.common.records import record
from k8sfromscratch.components.flannel.decisions.policies.objects import Labels, Peers, PodSelector, PolicyPod, PortName
from k8sfromscratch.components.flannel.decisions.policies.rules import Allowed
from k8sfromscratch.core.network.address_ranges import merge_ranges
from k8sfromscratch.core.network.nft_table import Family

NAME_LENGTH_MAX = 120
"""nftables allows 128 bytes."""


class Direction(NamedTuple):
    name: str
    own: str
    """Side of the connection that the policy's pod has: `original` for clients, `reply` for servers."""
    peer: str


INGRESS, EGRESS = Direction("ingress", "reply", "original"), Direction("egress", "original", "reply")


@record
class PodSet:
    """The addresses of the selected pods."""

    pods: frozenset[PodSelector]

    def list_elements(self, address: str, pod: PolicyPod, namespace_labels: Labels) -> list[str]:
        return [address] if any(selector.matches(pod, namespace_labels) for selector in self.pods) else []

    def define(self, family: Family) -> str:
        return f"type {family.address} ;"


@record
class NamedPortSet:
    """The addresses of pods with the numbers of their named ports."""

    names: frozenset[tuple[PortName, Peers]]

    def list_elements(self, address: str, pod: PolicyPod, namespace_labels: Labels) -> list[str]:
        numbers = dict(pod.ports)
        wanted = {peers for name, peers in self.names if name in numbers}
        included = {
            peers for peers in wanted if peers.include_pod(pod, namespace_labels) or peers.include_address(address)
        }
        return [
            f"{address} . {protocol} . {number}"
            for protocol, number in {
                (name.protocol, numbers[name]) for name, peers in self.names if name in numbers and peers in included
            }
        ]

    def define(self, family: Family) -> str:
        return f"type {family.address} . inet_proto . inet_service ;"


@record
class Chains:
    """The chains of a pod in one direction. `verdict` leads to them."""

    verdict: str
    chains: Mapping[str, tuple[str, ...]]
    sets: Mapping[str, PodSet | NamedPortSet]


ALLOW_ALL = Chains("return", {}, {})


def build_chains(allowed: Allowed, direction: Direction, family: Family, title: str) -> Chains:
    """`title` is the readable part of the first chain's name."""
    if allowed.all_ports.everyone:
        return ALLOW_ALL
    chains: dict[str, tuple[str, ...]] = {}
    sets: dict[str, PodSet | NamedPortSet] = {}
    denied = f"goto {direction.name}-denied"

    def allow(peers: Peers) -> Iterator[str]:
        if peers.pods:
            name = f"pods-{_hash(sorted(map(str, peers.pods)))}"
            sets[name] = PodSet(peers.pods)
            yield f"ct {direction.peer} {family.keyword} saddr @{name} return"
        ranges = [str(each) for each in merge_ranges(peers.ranges) if each.version == family.version]
        if ranges:
            yield f"ct {direction.peer} {family.keyword} saddr {{ {', '.join(ranges)} }} return"

    def find_verdict(peers: Peers) -> str:
        if peers.everyone:
            return "return"
        rules = (*allow(peers), denied)
        name = f"peers-{_hash(rules)}"
        chains[name] = rules
        return f"goto {name}"

    rules = [*allow(allowed.all_ports)]
    if allowed.names:
        hashes = {peers: _hash([_describe(peers)]) for peers in {peers for _, peers in allowed.names}}
        name = f"ports-{_hash(sorted(f'{port} {hashes[peers]}' for port, peers in allowed.names))}"
        sets[name] = NamedPortSet(allowed.names)
        # nft cannot combine the connection's port with other values, so these rules read the packet.
        rules += [
            f"ct direction original {family.keyword} daddr . meta l4proto . th dport @{name} return",
            f"ct direction reply {family.keyword} saddr . meta l4proto . th sport @{name} return",
        ]
    verdicts = {peers: find_verdict(peers) for peers in dict.fromkeys(peers for _, peers in allowed.ports)}
    for protocol, parts in groupby(allowed.ports, lambda part: part[0].protocol):
        ports = ", ".join(f"{port.numbers} : {verdicts[peers]}" for port, peers in parts)
        rules.append(f"ct protocol {protocol} ct reply proto-src vmap {{ {ports} }}")
    for peers, ranges in allowed.unmerged:
        checks = ["return"] if peers.everyone else [*allow(peers)]
        for protocol, of_protocol in groupby(ranges, lambda port: port.protocol):
            numbers = ", ".join(port.numbers for port in of_protocol)
            rules += [f"ct protocol {protocol} ct reply proto-src {{ {numbers} }} {check}" for check in checks]
    rules.append(denied)
    first = f"{direction.name}-{_hash(rules)}-{title}"[:NAME_LENGTH_MAX]
    return Chains(f"goto {first}", {**chains, first: tuple(rules)}, sets)


def _describe(peers: Peers) -> str:
    """Returns equal texts for equal peers."""
    return f"{peers.everyone} {sorted(map(str, peers.pods))} {sorted(map(str, peers.ranges))}"


def _hash(parts: Iterable[str]) -> str:
    digest = hashlib.sha256("\n".join(parts).encode()).digest()
    return base64.b32encode(digest).decode()[:16]
