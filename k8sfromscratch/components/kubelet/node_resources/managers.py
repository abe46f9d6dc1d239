"""Allocates processors, memory and devices to the containers of a pod, before the pod starts.

    admission ─► allocate() ─► hints of all managers ─► common NUMA nodes ─► CpuManager, MemoryManager, DeviceManager
    start of a container ─► place(), DeviceManager.prepare()
    end of the pod ─► release()

`settings` creates the managers.
"""

import asyncio
import logging
from collections.abc import Collection, Sequence, Set
from contextlib import nullcontext

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.devices.manager import DeviceManager
from k8sfromscratch.components.kubelet.devices.plugin_client import PluginFailed
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node_resources.cpu_manager import CpuManager
from k8sfromscratch.components.kubelet.node_resources.decisions.device_hints import list_device_hints
from k8sfromscratch.components.kubelet.node_resources.memory_manager import MemoryManager
from k8sfromscratch.core.containers.device_allocations import DevicesUnavailable
from k8sfromscratch.core.containers.runtime_config import Placement
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list
from k8sfromscratch.core.node_resources.errors import AllocationFailed, TopologyAffinityError
from k8sfromscratch.core.node_resources.hints import SINGLE, Distances, Hint, Nodes, merge_hints

log = logging.getLogger(__name__)

NUMA = "numa_node"
"""The boundary in the metrics for resources of a single NUMA node."""


@record
class Alignment:
    """The policy that selects common NUMA nodes for all resources, or `none`.

    They are common to a container, or with `is_per_pod` to all containers of a pod. `nodes` are those of the machine. If
    `distances` are given, the nodes are as close to each other as possible.
    """

    policy: str = "none"
    is_per_pod: bool = False
    nodes: Nodes = frozenset({0})
    distances: Distances | None = None


class NodeResources:
    """All resource managers of the node. `cpus` and `memory` are None if all containers share them."""

    def __init__(
        self,
        devices: DeviceManager,
        measurements: Measurements,
        cpus: CpuManager | None = None,
        memory: MemoryManager | None = None,
        alignment: Alignment = Alignment(),
    ) -> None:
        self.devices, self.cpus, self.memory = devices, cpus, memory
        self._metrics, self._alignment = measurements.resources, alignment
        if alignment.policy != "none":
            for scope in ("container", "pod"):
                self._metrics.expect_alignment(scope, NUMA)
        self._turn = asyncio.Lock()
        """Held from the selection of NUMA nodes until the plugins have allocated the devices in them."""

    @property
    def exclusive(self) -> tuple[str, ...]:
        """The resources that Guaranteed pods have for themselves."""
        managers = {"cpu": self.cpus, "memory": self.memory}
        return tuple(name for name, manager in managers.items() if manager is not None)

    def has_requests(self, pod: Object) -> bool:
        """Returns whether the pod needs an allocation."""
        return bool(self.exclusive) or self.devices.has_requests(pod)

    async def allocate(self, pod: Object, active: Collection[str] | None) -> None:
        """Allocates the resources of a new pod. Keeps those that it has already.

        `active` are the UIDs of all pods that have not ended, or None if they are not known yet. Others lose their
        resources. Raises AllocationFailed; the pod then has no resources.
        """
        uid, must_wait = pod["metadata"]["uid"], self._alignment.policy != "none" and self.devices.has_requests(pod)
        if active is not None:
            self._release(self.list_pods() - {*active, uid})
        self._metrics.pods.inc()
        try:
            with self._metrics.measure_pod():
                async with self._turn if must_wait else nullcontext():
                    await self._allocate(pod)
        except (DevicesUnavailable, PluginFailed, AllocationFailed) as error:
            self._metrics.failed_pods.inc()
            self._release({uid})
            raise error if isinstance(error, AllocationFailed) else AllocationFailed(str(error)) from error

    async def _allocate(self, pod: Object) -> None:
        containers = [*spec.init_containers(pod), *spec.regular_containers(pod)]
        for group in [containers] if self._alignment.is_per_pod else [[container] for container in containers]:
            hint = self._align(pod, group)
            for container in group:
                self._allocate_shared(pod, container, hint)
            for container in group:
                await self.devices.allocate(pod, container, hint.nodes)
            self._count_alignment()

    def _align(self, pod: Object, containers: Sequence[Object]) -> Hint:
        """Returns the common NUMA nodes for the resources of these containers. Raises TopologyAffinityError."""
        policy, nodes = self._alignment.policy, self._alignment.nodes
        if policy == "none":
            return Hint()
        managers = [manager.policy for manager in (self.cpus, self.memory) if manager is not None]
        hints = [manager.list_hints(pod, containers) for manager in managers]
        hints.append(list_device_hints(self.devices.table(), pod, containers, nodes))
        try:
            return merge_hints(policy, nodes, hints, self._alignment.distances)
        except TopologyAffinityError:
            self._count_alignment(has_failed=True)
            raise

    def _count_alignment(self, *, has_failed: bool = False) -> None:
        """Counts an allocation in the metrics if the policy guarantees that it uses a single NUMA node."""
        if self._alignment.policy == SINGLE:
            scope = "pod" if self._alignment.is_per_pod else "container"
            self._metrics.count_alignment(scope, NUMA, has_failed=has_failed)

    def _allocate_shared(self, pod: Object, container: Object, hint: Hint) -> None:
        for manager in (self.cpus, self.memory):
            if manager is not None:
                manager.allocate(pod, container, hint)

    def restore(self, pod: Object) -> None:
        """Allocates processors and memory to a pod that an earlier kubelet accepted without them.

        The pod continues to run in any case.
        """
        try:
            for container in [*spec.init_containers(pod), *spec.regular_containers(pod)]:
                self._allocate_shared(pod, container, Hint())
        except AllocationFailed as error:
            log.warning("pod %s runs without its own processors or memory: %s", key_of(pod), error)

    def release(self, uid: str) -> None:
        """Makes the resources of an ended pod available to others."""
        self._release({uid})

    def _release(self, pod_uids: Set[str]) -> None:
        for manager in (self.cpus, self.memory, self.devices):
            if manager is not None:
                manager.release(pod_uids)

    def list_pods(self) -> set[str]:
        """Returns the UIDs of the pods with resources."""
        managers = [manager for manager in (self.cpus, self.memory, self.devices) if manager is not None]
        return {uid for manager in managers for uid in manager.list_pods()}

    def place(self, uid: str, container: str) -> Placement:
        """Returns the processors and the memory of a new container."""
        owner = uid, container
        return Placement(
            cpus=format_cpu_list(self.cpus.policy.find_cpus(owner)) if self.cpus else "",
            memory_nodes=format_cpu_list(self.memory.policy.find_nodes(owner)) if self.memory else "",
            has_exclusive_cpus=self.cpus is not None and owner in self.cpus.policy.exclusive,
        )
