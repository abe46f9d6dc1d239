"""The resources that one node has allocated to its pods, and the resizes that wait for room.

`resize.allocate` decides. This class remembers the decisions and returns the events to send. The kubelet and the
simulated nodes use it.
"""

from collections.abc import Collection, Sequence
from typing import Literal

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.resize import (
    PendingResize,
    PodResources,
    allocate,
    allocated_resources,
    describe_resize,
    desired_resources,
    is_equal,
    with_resources,
)


@record
class ResizeEvent:
    """An event for a pod whose resize was allocated, or is pending for a new reason."""

    pod: Object
    type: Literal["Normal", "Warning"]
    reason: str
    message: str


class Allocations:
    """Allocated resources and pending resizes by the UID of the pod.

    `exclusive` are the resources (`cpu`) that the node assigns exclusively to Guaranteed pods.
    """

    def __init__(self, exclusive: Collection[str] = ()) -> None:
        self._exclusive = exclusive
        self._allocated: dict[str, PodResources] = {}
        self._pending: dict[str, tuple[PendingResize, int]] = {}
        """The reason, and the pod's generation for which it was found."""

    def __contains__(self, uid: str) -> bool:
        return uid in self._allocated

    def accept(self, pod: Object) -> None:
        """Adds a pod with its desired resources, or with those that its status reports as allocated."""
        if (uid := pod["metadata"]["uid"]) not in self._allocated:
            self._allocated[uid] = allocated_resources(pod)

    def forget(self, uid: str) -> None:
        self._allocated.pop(uid, None)
        self._pending.pop(uid, None)

    def pod(self, pod: Object) -> Object:
        """Returns the pod with the resources that the node has allocated to it."""
        return with_resources(pod, self._resources(pod))

    def find_pending(self, uid: str) -> PendingResize | None:
        found = self._pending.get(uid)
        return None if found is None else found[0]

    def pending_pods(self) -> list[str]:
        """Returns the UIDs of the pods that wait for resources."""
        return list(self._pending)

    def needs_resize(self, pod: Object) -> bool:
        """Returns whether the pod's desired resources differ from the allocated ones."""
        if not is_equal(self._resources(pod), desired_resources(pod)):
            return True
        self._pending.pop(pod["metadata"]["uid"], None)
        return False

    def resize(self, node: Object, pods: Sequence[Object]) -> list[ResizeEvent]:
        """Allocates the desired resources of all pods for which the node has room.

        `pods` are the node's accepted pods that have not ended. Each event belongs to a pod whose state has changed.
        """
        by_uid = {pod["metadata"]["uid"]: pod for pod in pods}
        allocated = {uid: self._resources(pod) for uid, pod in by_uid.items()}
        changed, pending = allocate(node, pods, allocated, self._exclusive)
        events = []
        for uid, resources in changed.items():
            self._allocated[uid] = resources
            self._pending.pop(uid, None)
            message = describe_resize("Pod resize started", by_uid[uid])
            events.append(ResizeEvent(by_uid[uid], "Normal", "ResizeStarted", message))
        for uid, reason in pending.items():
            generation = by_uid[uid]["metadata"].get("generation", 0)
            old, self._pending[uid] = self._pending.get(uid), (reason, generation)
            if old is None or (old[0].reason, old[1]) != (reason.reason, generation):
                message = describe_resize(f"Pod resize {reason.reason}", by_uid[uid], reason.message)
                events.append(ResizeEvent(by_uid[uid], "Warning", f"Resize{reason.reason}", message))
        return events

    def _resources(self, pod: Object) -> PodResources:
        return self._allocated.get(pod["metadata"]["uid"]) or allocated_resources(pod)
