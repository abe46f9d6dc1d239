"""The processors of a machine, and the cores, sockets and NUMA nodes that contain them.

A processor is what the kernel numbers and schedules: one thread of a core. For example, a machine with 1 socket, 2 cores
and hyper-threading has the processors 0 and 2 in one core, and 1 and 3 in the other.
"""

from collections.abc import Collection, Mapping, Set

from k8sfromscratch.common.records import record
from k8sfromscratch.core.node_resources.cpu_lists import CpuSet


@record
class Cpu:
    """The place of a processor.

    `core` is the lowest processor of the core, so that it is unique in the machine. `cache` is the lowest one that shares
    its last-level cache.
    """

    core: int
    socket: int
    numa_node: int
    cache: int = 0


@record
class CpuTopology:
    """All processors that containers can use, by number."""

    cpus: Mapping[int, Cpu]

    @property
    def all(self) -> CpuSet:
        return frozenset(self.cpus)

    @property
    def numa_nodes(self) -> frozenset[int]:
        return frozenset(cpu.numa_node for cpu in self.cpus.values())

    @property
    def cpus_per_core(self) -> int:
        """The threads of a core. If cores differ, this is the average, rounded down."""
        return len(self.cpus) // max(self.count("core"), 1)

    @property
    def levels(self) -> tuple[str, str, str]:
        """The groups that contain a processor, the largest first. A socket can contain NUMA nodes, or the reverse."""
        is_node_larger = self.count("socket") >= self.count("numa_node")
        return ("numa_node", "socket", "core") if is_node_larger else ("socket", "numa_node", "core")

    def count(self, level: str) -> int:
        """Returns the number of cores, sockets or NUMA nodes."""
        return len({getattr(cpu, level) for cpu in self.cpus.values()})

    def find_members(self, level: str, groups: Collection[int]) -> CpuSet:
        """Returns the processors of these cores, sockets or NUMA nodes."""
        return frozenset(number for number, cpu in self.cpus.items() if getattr(cpu, level) in groups)

    def complete_cores(self, cpus: Set[int]) -> CpuSet:
        """Returns all processors of the cores that contain one of these."""
        return self.find_members("core", {self.cpus[cpu].core for cpu in cpus if cpu in self.cpus})
