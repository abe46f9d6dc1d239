"""Options of the kubelet's static CPU policy (`--cpu-manager-policy-options`), and the processors of the system."""

from collections.abc import Mapping, Set

from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.cpu_distribution import distribute_cpus
from k8sfromscratch.components.kubelet.decisions.cpu_selection import select_cpus
from k8sfromscratch.core.node_resources.cpu_lists import CpuSet, format_cpu_list, parse_cpu_list
from k8sfromscratch.core.node_resources.cpu_topology import CpuTopology
from k8sfromscratch.core.node_resources.errors import AllocationFailed

FULL_CORES, STRICT = "full-pcpus-only", "strict-cpu-reservation"
_ALPHA = ("align-by-socket", "distribute-cpus-across-cores")
DISTRIBUTE, CACHE = "distribute-cpus-across-numa", "prefer-align-cpus-by-uncorecache"
_BOOLEANS = dict.fromkeys(("1", "t", "T", "TRUE", "true", "True"), True) | dict.fromkeys(
    ("0", "f", "F", "FALSE", "false", "False"), False
)


@record
class CpuOptions:
    """With `full_cores_only`, containers get complete cores. With `has_strict_reservation`, pods never run on the
    processors of the system.

    A container that needs several NUMA nodes gets equal parts of them with `is_distributed`. With `prefers_cache`, its
    processors share as few last-level caches as possible.
    """

    full_cores_only: bool = False
    has_strict_reservation: bool = False
    is_distributed: bool = False
    prefers_cache: bool = False


def parse_cpu_options(options: Mapping[str, str]) -> CpuOptions:
    """Raises ValueError for unknown and unsupported options, and for values that are not booleans."""
    values = {}
    for name, text in options.items():
        if name in _ALPHA:
            raise ValueError(f'CPU Manager Policy Alpha-level Options not enabled, but option "{name}" provided')
        if name not in (FULL_CORES, STRICT, DISTRIBUTE, CACHE):
            raise ValueError(f'unknown CPU Manager Policy option: "{name}"')
        values[name] = parse_boolean(name, text)
    if values.get(DISTRIBUTE) and values.get(CACHE):
        raise ValueError(f"static policy options {CACHE} and {DISTRIBUTE} can not be used at the same time")
    return CpuOptions(*(values.get(name, False) for name in (FULL_CORES, STRICT, DISTRIBUTE, CACHE)))


def parse_boolean(name: str, text: str) -> bool:
    """Parses the value of an option. Raises ValueError."""
    if text not in _BOOLEANS:
        raise ValueError(f'bad value for option "{name}": {text!r} is not a boolean')
    return _BOOLEANS[text]


def take_cpus(topology: CpuTopology, free: Set[int], count: int, options: CpuOptions) -> CpuSet:
    """Selects `count` of the free processors according to the options. Raises AllocationFailed."""
    if options.is_distributed:
        return distribute_cpus(topology, free, count, topology.cpus_per_core if options.full_cores_only else 1)
    return select_cpus(topology, free, count, prefers_cache=options.prefers_cache)


def choose_reserved_cpus(
    topology: CpuTopology, reserved_cpu_m: int, listed: str = "", options: CpuOptions = CpuOptions()
) -> CpuSet:
    """Returns the processors of the system, which no container can have exclusively.

    `listed` is the value of `--reserved-cpus`. Without it, the processors of the lowest cores are used, as many as
    `--kube-reserved` and `--system-reserved` contain. Raises ValueError.
    """
    if listed:
        reserved = parse_cpu_list(listed)
        if not reserved <= topology.all:
            raise ValueError(f'Invalid cpuset "{format_cpu_list(reserved)}" specified by --reserved-cpus')
        return reserved
    if reserved_cpu_m <= 0:
        raise ValueError("the static policy requires systemreserved.cpu + kubereserved.cpu to be greater than zero")
    count = -(-reserved_cpu_m // 1000)
    try:
        return take_cpus(topology, topology.all, count, options)
    except AllocationFailed as error:
        raise ValueError(
            f"unable to reserve the required amount of CPUs: {count} of {len(topology.cpus)} are reserved"
        ) from error
