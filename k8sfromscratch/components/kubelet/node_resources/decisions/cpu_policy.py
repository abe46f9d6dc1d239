"""The kubelet's static CPU policy: containers of Guaranteed pods get processors that no other container uses.

    all processors ──┬── exclusive     of one container that requests whole processors
                     └── shared        of all other containers; contains the processors of the system
                          └── reserved  always shared

A container keeps its processors until its pod ends. The next containers of a pod can use those of its ended init
containers. If the shared processors change, the kubelet must move all running containers that use them.
"""

from collections.abc import Mapping, Sequence, Set

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of, compute_qos_class
from k8sfromscratch.api.quantity import parse_cpu_m
from k8sfromscratch.components.kubelet.decisions.cpu_options import CpuOptions, take_cpus
from k8sfromscratch.core.node_resources.cpu_lists import CpuSet, format_cpu_list
from k8sfromscratch.core.node_resources.cpu_topology import CpuTopology
from k8sfromscratch.core.node_resources.errors import InvalidState, SmtAlignmentError
from k8sfromscratch.core.node_resources.hints import Hints, build_hints, sum_requests

Owner = tuple[str, str]
"""The UID of a pod, and the name of one of its containers."""


class StaticCpuPolicy:
    """The shared processors, and the exclusive ones by container."""

    def __init__(self, topology: CpuTopology, reserved: CpuSet, options: CpuOptions = CpuOptions()) -> None:
        self.topology, self.reserved, self.options = topology, reserved, options
        self._usable = topology.all - reserved if options.has_strict_reservation else topology.all
        self.shared = self._usable
        self.exclusive: Mapping[Owner, CpuSet] = {}

    @property
    def free(self) -> CpuSet:
        """The processors that a container can get exclusively."""
        is_limited = self.options.full_cores_only
        return self.shared - (self.topology.complete_cores(self.reserved) if is_limited else self.reserved)

    def restore(self, shared: CpuSet, exclusive: Mapping[Owner, CpuSet]) -> None:
        """Continues with the assignments of an earlier kubelet. Raises InvalidState."""
        if not shared and not exclusive:
            return
        self._check(shared, exclusive)
        self.shared, self.exclusive = shared, dict(exclusive)

    def _check(self, shared: CpuSet, exclusive: Mapping[Owner, CpuSet]) -> None:
        text = format_cpu_list(shared)
        if not shared and not self.options.has_strict_reservation:
            raise InvalidState("default cpuset cannot be empty")
        if self.options.has_strict_reservation and self.reserved & shared:
            raise InvalidState(
                f'some of strictly reserved cpus: "{format_cpu_list(self.reserved & shared)}" are present in'
                f' defaultCpuSet: "{text}"'
            )
        if not self.options.has_strict_reservation and not self.reserved <= shared:
            raise InvalidState(
                f'not all reserved cpus: "{format_cpu_list(self.reserved)}" are present in defaultCpuSet: "{text}"'
            )
        for (uid, name), cpus in exclusive.items():
            if cpus & shared:
                raise InvalidState(
                    f'pod: {uid}, container: {name} cpuset: "{format_cpu_list(cpus)}" overlaps with default cpuset'
                    f' "{text}"'
                )
        known = shared.union(*exclusive.values())
        if known != self._usable:
            raise InvalidState(
                f'current set of available CPUs "{format_cpu_list(self._usable)}" doesn\'t match with CPUs in state'
                f' "{format_cpu_list(known)}"'
            )

    def find_cpus(self, owner: Owner) -> CpuSet:
        """Returns the processors on which a container runs."""
        return self.exclusive.get(owner, self.shared)

    def list_hints(self, pod: Object, containers: Sequence[Object]) -> Hints:
        """Returns the NUMA nodes with enough processors for these containers. Empty if they need none exclusively."""
        count = sum_requests(pod, containers, lambda c: {"cpu": count_exclusive_cpus(pod, c)}).get("cpu", 0)
        if not count:
            return {}
        nodes = {number: frozenset({cpu.numa_node}) for number, cpu in self.topology.cpus.items()}
        free, reusable = ([nodes[n] for n in cpus] for cpus in (self.free, self.find_reusable(pod, containers[0])))
        return {"cpu": build_hints(self.topology.numa_nodes, nodes.values(), free, reusable, count)}

    def allocate(self, pod: Object, container: Object, numa_nodes: Set[int] | None = None) -> bool:
        """Allocates exclusive processors if the container requests them and has none. Returns whether it got new ones.

        Prefers the processors of `numa_nodes`. Raises AllocationFailed.
        """
        owner, count = (pod["metadata"]["uid"], container["name"]), count_exclusive_cpus(pod, container)
        if not count or owner in self.exclusive:
            return False
        free = self.free | self.find_reusable(pod, container)
        self._check_alignment(count, len(free))
        near = free & self.topology.find_members("numa_node", numa_nodes or ())
        selected = take_cpus(self.topology, near, min(count, len(near)), self.options)
        selected |= take_cpus(self.topology, free - selected, count - len(selected), self.options)
        self.shared -= selected
        self.exclusive = {**self.exclusive, owner: selected}
        return True

    def _check_alignment(self, count: int, available: int) -> None:
        """Raises SmtAlignmentError if a container would get part of a core, and the option forbids this."""
        per_core = self.topology.cpus_per_core
        if not self.options.full_cores_only:
            return
        if count % per_core:
            raise SmtAlignmentError(f"requested {count} cpus not multiple cpus per core = {per_core}")
        if count > available:
            raise SmtAlignmentError(
                f"not enough free physical CPUs: available physical CPUs = {available}, requested CPUs = {count}, CPUs"
                f" per core = {per_core}"
            )

    def find_reusable(self, pod: Object, container: Object) -> CpuSet:
        """Returns the processors of the pod's init containers that end before this container starts."""
        reusable: CpuSet = frozenset()
        for other in [*spec.init_containers(pod), *spec.regular_containers(pod)]:
            if other["name"] == container["name"]:
                break
            cpus = self.exclusive.get((pod["metadata"]["uid"], other["name"]), frozenset())
            reusable = reusable | cpus if spec.is_run_once(pod, other) else reusable - cpus
        return reusable

    def release(self, pod_uids: Set[str]) -> bool:
        """Makes the processors of these pods available to others. Returns whether they had any."""
        released = [cpus for (uid, _), cpus in self.exclusive.items() if uid in pod_uids]
        self.shared = self.shared.union(*released)
        self.exclusive = {owner: cpus for owner, cpus in self.exclusive.items() if owner[0] not in pod_uids}
        return bool(released)


def count_exclusive_cpus(pod: Object, container: Object) -> int:
    """Returns how many processors a container must have for itself.

    This is 0 if its pod is not Guaranteed, if it requests parts of a processor, and if the pod has resources as a whole.
    """
    requests = amounts_of(container, "requests")
    cpu_m = parse_cpu_m(str(requests.get("cpu", "0")))
    if not cpu_m or cpu_m % 1000 or pod["spec"].get("resources") or compute_qos_class(pod) != "Guaranteed":
        return 0
    return cpu_m // 1000
