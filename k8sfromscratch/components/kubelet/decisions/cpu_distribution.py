"""Distributes processors evenly across NUMA nodes, if a container needs more than one (KEP-2902).

Programs with one worker for each processor are as slow as their slowest worker. So equal parts are better than one full
node and a small part of another:

    2 NUMA nodes with 8 free processors each, 12 needed     6 of each instead of 8 and 4

The algorithm uses as few nodes as possible. Of the sets of this size, it selects the one that leaves the most equal numbers
of free processors in all nodes.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from itertools import combinations
from math import ceil
from statistics import pstdev

from k8sfromscratch.components.kubelet.decisions.cpu_selection import select_cpus, sort_cpus
from k8sfromscratch.core.node_resources.cpu_lists import CpuSet
from k8sfromscratch.core.node_resources.cpu_topology import CpuTopology

Portions = Sequence[tuple[int, int]]
"""NUMA nodes, and how many processors to select there."""


def distribute_cpus(topology: CpuTopology, free: Set[int], count: int, group_size: int) -> CpuSet:
    """Returns `count` of the free processors, in groups of `group_size` that stay in one node. Raises AllocationFailed."""
    if not count or count % group_size or count > len(free):
        return select_cpus(topology, free, count)
    order = dict.fromkeys(topology.cpus[cpu].numa_node for cpu in sort_cpus(topology, free))
    available = {node: len(free & topology.find_members("numa_node", {node})) for node in order}
    groups_per_node = ceil(ceil(len(topology.cpus) / group_size) / len(topology.numa_nodes))
    smallest = ceil(count // group_size / groups_per_node)
    for size in range(smallest, min(count // group_size, len(available)) + 1):
        plans = [
            plan for nodes in combinations(available, size) for plan in _list_plans(available, nodes, count, group_size)
        ]
        if plans:
            selected: CpuSet = frozenset()
            for node, part in min(plans, key=lambda plan: plan[0])[1]:
                left = free & topology.find_members("numa_node", {node}) - selected
                selected |= select_cpus(topology, left, part)
            return selected
    return select_cpus(topology, free, count)


def _list_plans(
    available: Mapping[int, int], nodes: Sequence[int], count: int, group_size: int
) -> Iterator[tuple[float, Portions]]:
    """Yields the ways to take equal parts of these nodes, and the imbalance that each leaves.

    If the parts cannot be equal, some nodes give one more group. Prefers to take these from many nodes.
    """
    part = count // len(nodes) // group_size * group_size
    if sum(available[node] // group_size for node in nodes) * group_size < count:
        return
    if any(available[node] < part for node in nodes):
        return
    left = {**available, **{node: available[node] - part for node in nodes}}
    equal, rest = [(node, part) for node in nodes], count - part * len(nodes)
    if not rest:
        yield _measure(left), equal
        return
    givers = [node for node in nodes if left[node] >= group_size]
    for size in range(len(givers), 0, -1):
        for chosen in combinations(givers, size):
            more = _take_rest(left, chosen, rest, group_size)
            if more is not None:
                after = dict(left)
                for node in more:
                    after[node] -= group_size
                yield _measure(after), [*equal, *((node, group_size) for node in more)]


def _take_rest(left: Mapping[int, int], nodes: Sequence[int], rest: int, group_size: int) -> list[int] | None:
    """Returns the node of each further group, in turns. Returns None if the nodes have too few free processors."""
    turns = [node for turn in range(rest // group_size) for node in nodes if left[node] >= (turn + 1) * group_size]
    return turns[: rest // group_size] if len(turns) * group_size >= rest else None


def _measure(left: Mapping[int, int]) -> float:
    return round(pstdev(left.values()), 3)
