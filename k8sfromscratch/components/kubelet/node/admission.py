"""Pod admission: accepts or rejects the pods that are bound to this node, and allocates resources to accepted ones.

`decisions.admission` decides about new pods, `decisions.resize` about accepted ones whose resources a user has changed.
This module provides the node and the pods that use its resources:

    accepted    pods that have a sandbox or a start time, or that this kubelet accepted
    counted     accepted pods that exist in the API and have not ended, with their allocated resources

New pods are checked in the order of their creation. An accepted pod is never checked again. So a restarted kubelet keeps
all running pods, even if the node's labels or taints have changed.
"""

import asyncio
import logging
from collections.abc import Callable

from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.static_pods import is_static_pod
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy, find_rejection
from k8sfromscratch.components.kubelet.decisions.allocations import Allocations
from k8sfromscratch.components.kubelet.decisions.resize import PendingResize
from k8sfromscratch.components.kubelet.node.arrivals import Arrivals
from k8sfromscratch.components.kubelet.node.node_pods import NodePods
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.components.kubelet.node_resources.managers import NodeResources
from k8sfromscratch.core.containers.runtime_state import Ending
from k8sfromscratch.core.node_resources.errors import AllocationFailed

log = logging.getLogger(__name__)


class Admission:
    """Decides about new pods, and remembers the accepted ones with their allocated resources.

    It calls `on_resize` with the UID of each pod whose resize was allocated or is pending for another reason.
    """

    def __init__(
        self,
        pods: NodePods,
        reporter: NodeReporter,
        policy: NodePolicy,
        events: EventRecorder,
        resources: NodeResources,
    ) -> None:
        self._resources = resources
        self._pods = pods
        self._reporter = reporter
        self._policy = policy
        self._events = events
        self._allocations = Allocations(resources.exclusive)
        self._arrivals = Arrivals()
        self._lock = asyncio.Lock()
        self.on_resize: Callable[[str], None] = lambda uid: None

    def expect(self, pod: Object) -> None:
        """Must be called for each new pod as soon as it arrives. Younger pods then wait for the decision about it."""
        self._arrivals.add(pod)

    def skip(self, uid: str) -> None:
        """Lets younger pods continue, because there is no decision about this pod now."""
        self._arrivals.remove(uid)

    async def judge(self, pod: Object, *, has_sandbox: bool) -> Ending | None:
        """Returns None if the node accepts the pod, else the reason for the rejection."""
        try:
            if has_sandbox or self._is_accepted(pod):
                # This must not wait. Other decisions may wait for the apiserver, and running pods need their probes.
                self._allocations.accept(pod)
                self._resources.restore(self.allocated(pod))
                return None
            rejected = await self._decide(pod)
        finally:
            self._arrivals.remove(pod["metadata"]["uid"])
        if rejected is None:
            # A plugin may need minutes. Other pods do not wait for it.
            rejected = await self._allocate_resources(pod)
            if rejected is not None:
                self._allocations.forget(pod["metadata"]["uid"])
        if rejected is not None:
            log.info("pod %s: rejected, %s: %s", key_of(pod), rejected.reason, rejected.message)
        return rejected

    async def _decide(self, pod: Object) -> Ending | None:
        """Decides about a new pod without its devices and exclusive processors.

        From then on, an accepted pod counts for the decisions about others.
        """
        if is_static_pod(pod):
            # The apiserver may be a static pod, so this must not wait for it, and not for decisions that do.
            rejected = self._judge(pod, await self._reporter.local_node())
        else:
            await self._arrivals.wait_for_turn(pod["metadata"]["uid"])
            async with self._lock:
                rejected = await self._reject(pod)
        if rejected is None:
            self._allocations.accept(pod)
        return rejected

    async def _allocate_resources(self, pod: Object) -> Ending | None:
        """Allocates exclusive processors and the devices of plugins. Returns the reason for the rejection if this fails."""
        if not self._resources.has_requests(pod):
            return None
        active = {p["metadata"]["uid"] for p in self._counted()} if self._pods.bound.synced else None
        try:
            await self._resources.allocate(pod, active)
        except AllocationFailed as error:
            return Ending(error.reason, f"Pod was rejected: {error.describe()}", rejected=True)
        return None

    def release(self, uid: str) -> None:
        """Makes the processors and devices of an ended pod available to others."""
        self._resources.release(uid)

    def forget(self, uid: str) -> None:
        """Forgets a pod and its resources. Must be called when the API and the runtime no longer contain the pod."""
        self._resources.release(uid)
        self._allocations.forget(uid)
        self._arrivals.remove(uid)

    # Resizes

    def allocated(self, pod: Object) -> Object:
        """Returns the pod with the resources that the node has allocated to it."""
        return self._allocations.pod(pod)

    def pending_resize(self, uid: str) -> PendingResize | None:
        return self._allocations.find_pending(uid)

    def pending_pods(self) -> list[str]:
        """Returns the UIDs of the pods that wait for resources."""
        return self._allocations.pending_pods()

    async def resize(self, pod: Object) -> None:
        """Allocates the desired resources of an accepted pod if the node has room.

        Also tries all other pods that wait for resources, since a more important one has priority.
        """
        if not self._allocations.needs_resize(pod):
            return
        async with self._lock:
            node = self._reporter.node or await self._reporter.current_node()
            uid = pod["metadata"]["uid"]
            others = [p for p in self._counted() if p["metadata"]["uid"] != uid]
            for event in self._allocations.resize(self._without_devices(node), [*others, pod]):
                self._events.event(event.pod, event.type, event.reason, event.message)
                self.on_resize(event.pod["metadata"]["uid"])

    # New pods

    def _is_accepted(self, pod: Object) -> bool:
        return pod["metadata"]["uid"] in self._allocations or bool(status_of(pod).get("startTime"))

    async def _reject(self, pod: Object) -> Ending | None:
        """Checks the pod with the last known node.

        Before a rejection, reads the current node, since it may have changed.
        """
        known = self._reporter.node
        if known is not None and self._judge(pod, known) is None:
            return None
        return self._judge(pod, await self._reporter.current_node())

    def _judge(self, pod: Object, node: Object) -> Ending | None:
        if self._reporter.is_stopping:
            message = "Pod was rejected as the node is shutting down."
            return Ending("NodeShutdown", f"Pod was rejected: {message}", rejected=True)
        uid = pod["metadata"]["uid"]
        others = [self.allocated(p) for p in self._counted() if p["metadata"]["uid"] != uid]
        return find_rejection(pod, self._without_devices(node), others, self._policy, self._reporter.pressure)

    def _without_devices(self, node: Object) -> Object:
        """Removes the resources of device plugins from the node.

        `_allocate_resources` counts them. After a restart of the kubelet, the node reports none until the plugins register.
        """
        status = status_of(node)
        kept = {k: v for k, v in (status.get("allocatable") or {}).items() if not self._resources.devices.manages(k)}
        return {**node, "status": {**status, "allocatable": kept}}

    def _counted(self) -> list[Object]:
        return [p for p in self._pods.list() if self._is_accepted(p) and not spec.is_terminal(p)]
