"""Creates the resource managers for the policies in the kubelet's flags."""

import logging
from collections.abc import Mapping
from dataclasses import field
from pathlib import Path

from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.kubelet.decisions.cpu_options import choose_reserved_cpus, parse_cpu_options
from k8sfromscratch.components.kubelet.decisions.topology_options import TopologyOptions
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node_resources.cpu_manager import CPU_STATE, CpuManager
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_checkpoint import decode_cpu_state
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_policy import StaticCpuPolicy
from k8sfromscratch.components.kubelet.node_resources.decisions.memory_checkpoint import decode_memory_state
from k8sfromscratch.components.kubelet.node_resources.managers import Alignment
from k8sfromscratch.components.kubelet.node_resources.memory_manager import MEMORY_STATE, MemoryManager
from k8sfromscratch.components.kubelet.node_resources.state_file import StateFile
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list
from k8sfromscratch.core.node_resources.memory_policy import StaticMemoryPolicy, build_machine
from k8sfromscratch.linux.cpu_topology import read_cpu_topology
from k8sfromscratch.linux.numa_memory import read_numa_distances, read_numa_memory

log = logging.getLogger(__name__)


@record
class ManagerSettings:
    """Policies of the resource managers.

    `reserved_cpus` is a list such as `0-1`, or empty. `reserved_memory` contains the bytes by NUMA node and type.
    """

    is_cpu_static: bool = False
    cpu_options: Mapping[str, str] = field(default_factory=dict)
    reserved_cpus: str = ""
    reconcile_s: float = 10.0
    is_memory_static: bool = False
    reserved_memory: Mapping[int, Mapping[str, int]] = field(default_factory=dict)
    topology_policy: str = "none"
    topology_scope: str = "container"
    topology_options: TopologyOptions = field(default_factory=TopologyOptions)


def make_cpu_manager(
    settings: ManagerSettings, reserved_cpu_m: int, directory: Path, measurements: Measurements
) -> CpuManager | None:
    """Returns the manager with the state of the previous kubelet, or None for the policy `none`. Raises StartError.

    `reserved_cpu_m` is what pods cannot use, in thousandths of a processor.
    """
    if not settings.is_cpu_static:
        StateFile(directory / CPU_STATE, "CPU").read(lambda content: decode_cpu_state(content, "none"))
        return None
    try:
        topology = read_cpu_topology()
        cpu_options = parse_cpu_options(settings.cpu_options)
        reserved = choose_reserved_cpus(topology, reserved_cpu_m, settings.reserved_cpus, cpu_options)
        policy = StaticCpuPolicy(topology, reserved, cpu_options)
    except (ValueError, OSError) as error:
        raise StartError(f"--cpu-manager-policy=static: {error}") from error
    log.info("processors %s are reserved for the system", format_cpu_list(reserved))
    return CpuManager(policy, directory, measurements)


def make_memory_manager(
    settings: ManagerSettings, kept_bytes: int, directory: Path, measurements: Measurements
) -> MemoryManager | None:
    """Returns the manager with the state of the previous kubelet, or None for the policy `None`. Raises StartError.

    `kept_bytes` is the memory that pods cannot use.
    """
    if not settings.is_memory_static:
        StateFile(directory / MEMORY_STATE, "memory").read(lambda content: decode_memory_state(content, "None", {}))
        return None
    try:
        machine = build_machine(read_numa_memory(), settings.reserved_memory, kept_bytes)
    except (ValueError, OSError) as error:
        raise StartError(f"--memory-manager-policy=Static: {error}") from error
    return MemoryManager(StaticMemoryPolicy(machine), directory, measurements)


def make_alignment(settings: ManagerSettings) -> Alignment:
    """Raises StartError if the machine has too many NUMA nodes for the policy."""
    if settings.topology_policy == "none":
        return Alignment()
    nodes, options = read_cpu_topology().numa_nodes, settings.topology_options
    if len(nodes) > options.nodes_max:
        raise StartError(
            f"--topology-manager-policy={settings.topology_policy}: unsupported on machines with more than"
            f" {options.nodes_max} NUMA Nodes"
        )
    distances = read_numa_distances() if options.prefers_closest else None
    return Alignment(settings.topology_policy, settings.topology_scope == "pod", nodes, distances)
