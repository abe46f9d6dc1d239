"""Which processors are selected on machines of different shapes. The cases follow upstream's documented algorithm."""

import pytest

from k8sfromscratch.components.kubelet.decisions.cpu_distribution import distribute_cpus
from k8sfromscratch.components.kubelet.decisions.cpu_selection import select_cpus
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list, parse_cpu_list
from k8sfromscratch.core.node_resources.cpu_topology import Cpu, CpuTopology
from k8sfromscratch.core.node_resources.errors import AllocationFailed

ONE_SOCKET = CpuTopology({cpu: Cpu(cpu % 4, 0, 0) for cpu in range(8)})
"""Four cores with two threads: 0+4, 1+5, 2+6, 3+7."""
TWO_SOCKETS = CpuTopology({cpu: Cpu(cpu % 6, cpu % 2, cpu % 2) for cpu in range(12)})
"""Socket 0 has the even processors: cores 0+6, 2+8, 4+10. Socket 1 has the odd ones: 1+7, 3+9, 5+11."""
FOUR_NODES = CpuTopology({cpu: Cpu(cpu, cpu // 8, cpu // 4) for cpu in range(16)})
"""Two sockets with two NUMA nodes each, and four cores with one thread in each node."""
THREE_NODES = CpuTopology({cpu: Cpu(cpu % 12, cpu % 12 // 4, cpu % 12 // 4) for cpu in range(24)})
"""Three NUMA nodes with four cores of two threads each: 0+12, 1+13, …"""
THREE_CACHES = CpuTopology({cpu: Cpu(cpu, 0, 0, cpu // 4 * 4) for cpu in range(12)})
"""One socket whose processors 0 to 3, 4 to 7 and 8 to 11 share a cache."""
TWO_IN_ONE = CpuTopology({cpu: Cpu(cpu, cpu // 2, 0) for cpu in range(4)})
"""Two sockets in one NUMA node."""


@pytest.mark.parametrize(
    ("topology", "free", "count", "selected"),
    [
        (ONE_SOCKET, "0-7", 0, ""),
        (ONE_SOCKET, "0-7", 1, "0"),
        (ONE_SOCKET, "0-7", 2, "0,4"),
        (ONE_SOCKET, "0-7", 3, "0-1,4"),
        (ONE_SOCKET, "0-7", 8, "0-7"),
        (ONE_SOCKET, "1,3,5-7", 1, "6"),  # the other thread of its core is in use
        (ONE_SOCKET, "0-3,6", 2, "2,6"),  # the only free core
        (ONE_SOCKET, "0-3", 3, "0-2"),  # no free core
        (TWO_SOCKETS, "0-11", 1, "0"),
        (TWO_SOCKETS, "1-5,7-11", 1, "2"),  # socket 0 has fewer free processors
        (TWO_SOCKETS, "0-11", 6, "0,2,4,6,8,10"),
        (TWO_SOCKETS, "0-11", 7, "0-2,4,6,8,10"),
        (TWO_SOCKETS, "0,2-11", 6, "0,2,4,6,8,10"),
        (TWO_SOCKETS, "1-11", 6, "1,3,5,7,9,11"),
        (TWO_SOCKETS, "1-5,7-11", 4, "2,4,8,10"),  # exactly what is left of socket 0
        (FOUR_NODES, "0-15", 4, "0-3"),
        (FOUR_NODES, "0-15", 12, "0-11"),  # a socket, and a NUMA node of the other one
        (FOUR_NODES, "1-15", 4, "4-7"),  # a free node of the socket with fewer free processors
        (FOUR_NODES, "1-15", 2, "1-2"),
        (FOUR_NODES, "0-7,9-15", 9, "0-7,9"),
        (TWO_IN_ONE, "0-3", 2, "0-1"),
        (TWO_IN_ONE, "1-3", 2, "2-3"),
    ],
)
def test_selection(topology: CpuTopology, free: str, count: int, selected: str) -> None:
    assert format_cpu_list(select_cpus(topology, parse_cpu_list(free), count)) == selected


@pytest.mark.parametrize(
    ("free", "count", "group_size", "parts"),
    [
        ("0-23", 8, 1, [8, 0, 0]),  # one node is enough
        ("0-23", 10, 1, [5, 5, 0]),
        ("0-23", 10, 2, [6, 4, 0]),  # complete cores
        ("0-23", 13, 1, [7, 6, 0]),
        ("0,4-23", 12, 2, [0, 6, 6]),  # node 0 has fewer free processors
        ("0,4-23", 18, 2, [2, 8, 8]),  # too few free processors for equal parts
    ],
)
def test_distribution_across_nodes(free: str, count: int, group_size: int, parts: list[int]) -> None:
    selected = distribute_cpus(THREE_NODES, parse_cpu_list(free), count, group_size)
    assert [len(selected & THREE_NODES.find_members("numa_node", {node})) for node in range(3)] == parts


@pytest.mark.parametrize(
    ("free", "count", "selected"),
    [
        ("0-11", 4, "0-3"),
        ("1-11", 3, "1-3"),
        ("1-11", 4, "4-7"),  # a complete cache instead of parts of two
        ("1-11", 6, "1-2,4-7"),
        ("1-2,5-6,8-10", 3, "8-10"),
        ("1,4-6,9", 4, "1,4-6"),  # no cache has enough
    ],
)
def test_common_caches(free: str, count: int, selected: str) -> None:
    assert format_cpu_list(select_cpus(THREE_CACHES, parse_cpu_list(free), count, prefers_cache=True)) == selected


def test_too_few_processors() -> None:
    with pytest.raises(
        AllocationFailed, match="not enough cpus available to satisfy request: requested=3, available=2"
    ):
        select_cpus(ONE_SOCKET, frozenset({1, 2}), 3)


@pytest.mark.parametrize(("text", "cpus"), [("", []), ("3", [3]), ("0-2,8", [0, 1, 2, 8]), ("5,0-1", [0, 1, 5])])
def test_lists(text: str, cpus: list[int]) -> None:
    assert parse_cpu_list(text) == set(cpus)
    assert parse_cpu_list(format_cpu_list(cpus)) == set(cpus)


@pytest.mark.parametrize("text", ["x", "1-", "-1", "3-1", "1,,2", "1-2-3", "²"])
def test_invalid_lists(text: str) -> None:
    with pytest.raises(ValueError, match="is not a list of processors"):
        parse_cpu_list(text)
