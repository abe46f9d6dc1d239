"""Selects processors for exclusive use: as few sockets, NUMA nodes and cores as possible.

Selection goes through the levels of the machine, the largest groups first. A free group is taken completely if at least
as many processors are still needed. Single processors fill the rest. In each level, the groups with the fewest free
processors come first, so that large groups stay free for others.

    2 sockets with 2 cores of 2 threads, all free:      socket 0: cores 0+4, 1+5      socket 1: cores 2+6, 3+7
    5 processors needed                                 socket 0 (0, 1, 4, 5), then processor 2
"""

from collections import Counter
from collections.abc import Set

from k8sfromscratch.core.node_resources.cpu_lists import CpuSet
from k8sfromscratch.core.node_resources.cpu_topology import CpuTopology
from k8sfromscratch.core.node_resources.errors import AllocationFailed


def select_cpus(topology: CpuTopology, free: Set[int], count: int, *, prefers_cache: bool = False) -> CpuSet:
    """Returns `count` of the free processors. With `prefers_cache`, they share as few last-level caches as possible.

    Raises AllocationFailed.
    """
    if count > len(free):
        raise AllocationFailed(
            f"not enough cpus available to satisfy request: requested={count}, available={len(free)}"
        )
    selected: CpuSet = frozenset()
    for level in topology.levels:
        if prefers_cache and level == "core":
            selected |= _select_by_cache(topology, free - selected, count - len(selected))
        order = sort_cpus(topology, free - selected)
        for group in dict.fromkeys(getattr(topology.cpus[cpu], level) for cpu in order):
            members = topology.find_members(level, {group})
            if members <= free - selected and len(members) <= count - len(selected):
                selected |= members
    return selected | frozenset(sort_cpus(topology, free - selected)[: count - len(selected)])


def _select_by_cache(topology: CpuTopology, free: Set[int], count: int) -> CpuSet:
    """Returns the processors of complete caches, and for the rest complete cores of one cache if it has enough of them."""
    order = list(dict.fromkeys(topology.cpus[cpu].numa_node for cpu in sort_cpus(topology, free)))
    members = {
        cache: topology.find_members("cache", {cache}) for cache in {cpu.cache for cpu in topology.cpus.values()}
    }

    def rank(cache: int) -> tuple[int, int, int]:
        return order.index(topology.cpus[min(members[cache])].numa_node), len(members[cache] & free), cache

    caches = sorted((cache for cache, cpus in members.items() if cpus & free), key=rank)
    selected: CpuSet = frozenset()
    for cache in caches:
        if members[cache] <= free and len(members[cache]) <= count - len(selected):
            selected |= members[cache]
    for cache in caches:
        left, cores = count - len(selected), sorted({topology.cpus[n].core for n in members[cache] & free - selected})
        rest = topology.find_members("core", cores[: left // topology.cpus_per_core]) & free
        if left and len(rest) == left:
            return selected | rest
    return selected


def sort_cpus(topology: CpuTopology, free: Set[int]) -> list[int]:
    """Returns the free processors group by group, those with the fewest free processors first."""
    levels = topology.levels
    sizes = Counter((level, getattr(topology.cpus[cpu], level)) for cpu in free for level in levels)

    def rank(cpu: int) -> tuple[list[tuple[int, int]], int]:
        groups = [(level, getattr(topology.cpus[cpu], level)) for level in levels]
        return [(sizes[group], group[1]) for group in groups], cpu

    return sorted(free, key=rank)
