"""Merges all rules that apply to a pod in one direction. A connection is allowed if any rule of any policy allows it.

    policy 1: from app=web, ports 80-81                    tcp 80      app=web
    policy 2: from app=job, ports 81, 9000        ─►       tcp 81      app=web or app=job
    policy 3: from app=job, ports 9000                     tcp 9000    app=job

The port ranges of the result are disjoint. nftables therefore needs one lookup for the port and one for the peer, for
any number of policies.

Many overlapping rules would repeat their peers in many ranges, so that the result grew with the square of their number.
Such rules are not merged, and nftables checks one after the other.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise

from k8sfromscratch.common.records import record
from k8sfromscratch.components.flannel.decisions.policies.objects import EVERYONE, Peers, PortName, PortRange, Rule

REPETITIONS_MAX = 8
SPARE_PEERS = 2000
"""The merged rules can have REPETITIONS_MAX times as many peers and ports as the policies, plus this number."""


@record
class Allowed:
    """What a pod's policies allow in one direction."""

    all_ports: Peers
    """Peers whose traffic is allowed with any protocol and port."""
    ports: tuple[tuple[PortRange, Peers], ...]
    """Disjoint port ranges with the peers that may use them."""
    names: frozenset[tuple[PortName, Peers]] = frozenset()
    """Named ports of the peers, for egress. Their numbers differ between pods."""
    unmerged: tuple[tuple[Peers, tuple[PortRange, ...]], ...] = ()
    """Peers with their disjoint port ranges. They replace `ports` if those would be too large."""


def merge_ingress(rules: Iterable[Rule], named_ports: Mapping[PortName, int]) -> Allowed:
    """`named_ports` are those of the pod to which the rules apply. A name that the pod does not define allows nothing."""
    all_ports, opened = list[Peers](), list[tuple[PortRange, Peers]]()
    for peers, ports in rules:
        if ports is None:
            all_ports.append(peers)
        for port in ports or ():
            if isinstance(port, PortRange):
                opened.append((port, peers))
            elif port in named_ports:
                opened.append((PortRange(port.protocol, named_ports[port], named_ports[port]), peers))
    return _merge(all_ports, opened, frozenset())


def merge_egress(rules: Iterable[Rule]) -> Allowed:
    all_ports, opened, names = list[Peers](), list[tuple[PortRange, Peers]](), set[tuple[PortName, Peers]]()
    for peers, ports in rules:
        if ports is None:
            all_ports.append(peers)
        for port in ports or ():
            if isinstance(port, PortRange):
                opened.append((port, peers))
            else:
                names.add((port, peers))
    return _merge(all_ports, opened, frozenset(names))


def _merge(
    all_ports: list[Peers], opened: list[tuple[PortRange, Peers]], names: frozenset[tuple[PortName, Peers]]
) -> Allowed:
    by_peers: dict[Peers, list[tuple[PortRange, Peers]]] = {}
    for port, peers in opened:
        by_peers.setdefault(peers, []).append((port, peers))
    left = REPETITIONS_MAX * (len(opened) + sum(map(_count, by_peers))) + SPARE_PEERS
    united, ports = dict[frozenset[Peers], Peers](), list[tuple[PortRange, Peers]]()
    for port, active in _separate(opened):
        left -= len(active) if active in united else sum(map(_count, active))
        if left < 0:
            unmerged = ((peers, tuple(port for port, _ in _separate(own))) for peers, own in by_peers.items())
            return Allowed(_unite(all_ports), (), names, tuple(unmerged))
        if active not in united:
            united[active] = _unite(active)
        ports.append((port, united[active]))
    return Allowed(_unite(all_ports), tuple(ports), names)


def _count(peers: Peers) -> int:
    return 1 + len(peers.pods) + len(peers.ranges)


def _unite(several: Iterable[Peers]) -> Peers:
    peers = list(several)
    if any(each.everyone for each in peers):
        return EVERYONE
    return Peers(
        pods=frozenset().union(*(each.pods for each in peers)),
        ranges=frozenset().union(*(each.ranges for each in peers)),
    )


def _separate(opened: Iterable[tuple[PortRange, Peers]]) -> Iterator[tuple[PortRange, frozenset[Peers]]]:
    """Splits overlapping port ranges, so that each port is in one range with all its peers."""
    by_protocol: dict[str, list[tuple[PortRange, Peers]]] = {}
    for port, peers in opened:
        by_protocol.setdefault(port.protocol, []).append((port, peers))
    return (part for protocol in sorted(by_protocol) for part in _split(protocol, by_protocol[protocol]))


def _split(protocol: str, opened: list[tuple[PortRange, Peers]]) -> Iterator[tuple[PortRange, frozenset[Peers]]]:
    starts, ends = dict[int, list[Peers]](), dict[int, list[Peers]]()
    for port, peers in opened:
        starts.setdefault(port.first, []).append(peers)
        ends.setdefault(port.last + 1, []).append(peers)
    borders = sorted(starts.keys() | ends.keys())
    active = Counter[Peers]()
    for first, after in pairwise(borders):
        active.update(starts.get(first, ()))
        active.subtract(ends.get(first, ()))
        active = +active  # removes peers whose ranges have ended
        if active:
            yield PortRange(protocol, first, after - 1), frozenset(active)
