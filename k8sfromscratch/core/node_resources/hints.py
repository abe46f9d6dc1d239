"""Selects the NUMA nodes of a container, so that its processors, memory and devices are close to each other.

Each manager returns hints: sets of NUMA nodes that can satisfy a request. A hint is preferred if no smaller set could
satisfy it, even on an empty machine. The policy merges one hint of each resource by intersection:

    cpu: {0}*, {1}*, {0, 1}      gpu: {1}*, {0, 1}      * preferred
    merged: {1}*                 Both resources are in node 1.

The merged hint is preferred only if all its hints are preferred and equal. `best-effort` accepts every result,
`restricted` only a preferred one, and `single-numa-node` only a preferred one with a single node.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import combinations

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.common.records import record
from k8sfromscratch.core.node_resources.errors import TopologyAffinityError

Nodes = frozenset[int]
SINGLE, RESTRICTED, BEST_EFFORT = "single-numa-node", "restricted", "best-effort"
Distances = Mapping[int, Mapping[int, int]]
"""The kernel's distances between NUMA nodes. A node has the distance 10 to itself."""


@record
class Hint:
    """`nodes` is None if the NUMA nodes do not matter."""

    nodes: Nodes | None = None
    is_preferred: bool = False


Hints = Mapping[str, Sequence[Hint] | None]
"""Hints by resource. None means that the NUMA nodes do not matter, an empty sequence that no allocation is possible."""


def list_sets(nodes: Iterable[int]) -> Iterator[Nodes]:
    """Yields all sets of NUMA nodes that are not empty, the smallest first."""
    ordered = sorted(nodes)
    for size in range(1, len(ordered) + 1):
        yield from map(frozenset, combinations(ordered, size))


def build_hints(
    nodes: Nodes, existing: Iterable[Nodes], available: Iterable[Nodes], reusable: Iterable[Nodes], count: int
) -> list[Hint]:
    """Returns the hints for `count` processors or devices, each of which is given by the NUMA nodes close to it.

    `reusable` are those that the container gets in any case, because earlier containers of its pod had them.
    """
    all_units, free, fixed = Counter(existing), Counter([*available]), Counter([*reusable])
    free.update(fixed)
    smallest, found = len(nodes), []
    for candidate in list_sets(nodes):
        if _count_close(all_units, candidate) >= count:
            smallest = min(smallest, len(candidate))
        if _count_close(free, candidate) >= count and all(unit & candidate for unit in fixed if unit):
            found.append(candidate)
    return [Hint(candidate, len(candidate) == smallest) for candidate in found]


def _count_close(units: Counter[Nodes], candidate: Nodes) -> int:
    return sum(number for unit, number in units.items() if unit & candidate)


def merge_hints(policy: str, nodes: Nodes, hints: Iterable[Hints], distances: Distances | None = None) -> Hint:
    """Returns the best common hint for all resources. `nodes` are those of the machine.

    If `distances` are given, they decide between hints with the same number of nodes. Raises TopologyAffinityError if the
    policy does not accept the hint.
    """
    lists = [list(_with_default(found)) for resources in hints for found in resources.values()]
    if policy == SINGLE:
        lists = [[h for h in found if h.is_preferred and (h.nodes is None or len(h.nodes) == 1)] for found in lists]
    best = _find_best(nodes, lists, distances or {})
    if policy in (SINGLE, RESTRICTED) and not best.is_preferred:
        raise TopologyAffinityError
    return Hint(None, best.is_preferred) if policy == SINGLE and best.nodes == nodes else best


def _with_default(found: Sequence[Hint] | None) -> Sequence[Hint]:
    return [Hint(None, True)] if found is None else found or [Hint(None, False)]


def _find_best(nodes: Nodes, lists: Sequence[Sequence[Hint]], distances: Distances) -> Hint:
    merged = {Hint(None, True)}
    for found in lists:
        merged = {_intersect(one, other) for one in merged for other in found}
    candidates = [Hint(nodes if hint.nodes is None else hint.nodes & nodes, hint.is_preferred) for hint in merged]
    narrowest = [min((len(h.nodes) for h in found if h.nodes is not None), default=0) for found in lists]
    needed = max(narrowest, default=0)

    def rank(hint: Hint) -> tuple[bool, bool, int, int, int]:
        """Sorts preferred hints by size. The others first reach the size that the most demanding resource needs."""
        size, is_too_large = len(hint.nodes or ()), len(hint.nodes or ()) > needed
        order = size if hint.is_preferred or is_too_large else -size
        chosen = hint.nodes or frozenset()
        distance = sum(distances.get(one, {}).get(other, 0) for one in chosen for other in chosen)
        return (
            not hint.is_preferred,
            not hint.is_preferred and is_too_large,
            order,
            distance,
            sum(1 << node for node in chosen),
        )

    return min((hint for hint in candidates if hint.nodes), key=rank, default=Hint(nodes, False))


def _intersect(one: Hint, other: Hint) -> Hint:
    is_preferred = one.is_preferred and other.is_preferred
    if one.nodes is None or other.nodes is None:
        return Hint(other.nodes if one.nodes is None else one.nodes, is_preferred)
    return Hint(one.nodes & other.nodes, is_preferred and one.nodes == other.nodes)


def sum_requests(
    pod: Object, containers: Iterable[Object], read: Callable[[Object], Mapping[str, int]]
) -> dict[str, int]:
    """Returns the largest amounts that these containers use at the same time. `read` returns the amounts of one."""
    running: Counter[str] = Counter()
    largest: Counter[str] = Counter()
    for container in containers:
        amounts = Counter(dict(read(container)))
        if spec.is_run_once(pod, container):
            largest |= running + amounts
        else:
            running += amounts
    return dict(largest | running)
