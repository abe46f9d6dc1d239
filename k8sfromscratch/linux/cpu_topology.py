"""Reads the machine's processors, with their cores, sockets and NUMA nodes, from /sys."""

from pathlib import Path

from k8sfromscratch.core.node_resources.cpu_lists import CpuSet, parse_cpu_list
from k8sfromscratch.core.node_resources.cpu_topology import Cpu, CpuTopology
from k8sfromscratch.linux.cgroups import list_controllers

SYSTEM = Path("/sys/devices/system")


def read_usable_cpus(system: Path = SYSTEM) -> CpuSet:
    """Returns the processors that are online. In a container, these are only the ones of its cgroup.

    The affinity of this process does not matter: administrators often limit the kubelet to the system's processors.
    """
    online = parse_cpu_list((system / "cpu/online").read_text())
    hierarchy, is_v2 = list_controllers().get("cpuset", (None, False))
    if hierarchy is not None:
        file = hierarchy / ("cpuset.cpus.effective" if is_v2 else "cpuset.effective_cpus")
        if file.exists() and (text := file.read_text().strip()):
            return online & parse_cpu_list(text) or online
    return online


def read_cpu_topology(system: Path = SYSTEM, usable: CpuSet | None = None) -> CpuTopology:
    """Returns the place of each usable processor. Raises OSError."""
    nodes = {
        cpu: int(directory.name.removeprefix("node"))
        for directory in (system / "node").glob("node[0-9]*")
        for cpu in parse_cpu_list((directory / "cpulist").read_text())
    }
    cpus = {}
    for number in sorted(read_usable_cpus(system) if usable is None else usable):
        topology = system / f"cpu/cpu{number}/topology"
        threads = parse_cpu_list((topology / "thread_siblings_list").read_text())
        # The kernel returns -1 if the firmware does not describe the sockets.
        socket = max(int((topology / "physical_package_id").read_text()), 0)
        cpus[number] = Cpu(min(threads), socket, nodes.get(number, 0), _find_cache(system / f"cpu/cpu{number}/cache"))
    return CpuTopology(cpus)


def _find_cache(directory: Path) -> int:
    """Returns the lowest processor that shares the cache of level 3, or 0 if the machine does not describe it."""
    for index in sorted(directory.glob("index*")):
        if (index / "level").read_text().strip() == "3":
            return min(parse_cpu_list((index / "shared_cpu_list").read_text()))
    return 0
