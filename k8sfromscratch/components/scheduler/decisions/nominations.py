"""Reserves resources for pods that preempted others, and schedules pods with respect to these reservations.

A pod that preempted others cannot start until they have ended. Until then it is *nominated*: the cluster counts it on
its node like a running pod. So pods of the same or a lower priority cannot use the resources, and no other pod is
evicted for them.

    pod to place   nominated pods that it must respect
    priority 5     those with priority 5 or higher, except itself; those below 5 can lose their nomination to it

    invariant: every nominated pod whose node exists is counted in the cluster on that node.

Upstream ignores nominated pods when it scores nodes. Here they count for the scores too, because filters and scores use
the same arrays.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, Refusal, Unschedulable, diagnose, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.preemption import NOT_STARTED, Eviction, explain_preemption, preempt
from k8sfromscratch.core.scheduling.pod import PodInfo, SpreadConstraint


@dataclass(frozen=True, slots=True)
class Refused:
    """No node fits the pod now."""

    failure: Unschedulable
    eviction: Eviction | None
    """The pods to evict now. The pod is nominated to their node."""
    obstacle: str = ""
    """Why no pods are evicted."""

    def message(self) -> str:
        """Returns the text for the pod's condition and event."""
        return self.failure.message() + (f" preemption: {self.obstacle}" if self.obstacle else "")


class Nominations:
    """`started_at(pod)` returns a time in RFC 3339, or NOT_STARTED."""

    def __init__(self, cluster: ClusterState, started_at: Callable[[PodInfo], str] = lambda pod: NOT_STARTED) -> None:
        self._cluster, self._started_at = cluster, started_at
        self._nominated: dict[str, tuple[PodInfo, str]] = {}
        """Pod's key -> pod and node."""

    def __contains__(self, key: str) -> bool:
        return key in self._nominated

    def node_of(self, key: str) -> str:
        """Returns the node, or "" for a pod that is not nominated."""
        return self._nominated[key][1] if key in self._nominated else ""

    def add(self, pod: PodInfo, node: str) -> None:
        self._nominated[pod.key] = pod, node
        self._cluster.add_pod(pod, node)

    def remove(self, key: str) -> None:
        if self._nominated.pop(key, None) is not None:
            self._cluster.remove_pod(key)

    def node_added(self, node: str) -> None:
        """Counts the pods that were nominated to this node before the node was known."""
        for pod, nominated_node in self._nominated.values():
            if nominated_node == node:
                self._cluster.add_pod(pod, node)

    def list_on_node(self, row: int) -> list[str]:
        """Returns the keys of the pods that are nominated to this node."""
        return [key for key in self._cluster.pods_on[row] if key in self._nominated]

    def decide(
        self, pod: PodInfo, *, tie: Callable[[int], int], soft_spread: Sequence[SpreadConstraint] = ()
    ) -> Placed | Refused:
        """Returns the pod's node, or why no node fits and which pods to evict. Updates the nominations."""
        with self._hidden(
            [key for key, (other, _) in self._nominated.items() if other.priority < pod.priority or key == pod.key]
        ):
            node = self.node_of(pod.key)
            result = schedule(
                pod, self._cluster, tie=tie, soft_spread=soft_spread, preferred=node, refused=self._refused_without(pod)
            )
            eviction, obstacle = None, ""
            is_waiting = False
            if isinstance(result, Unschedulable):
                is_waiting = self._is_waiting_for_victims(pod, node, result)
                if is_waiting:
                    obstacle = "not eligible due to a terminating pod on the nominated node."
                elif pod.profile.can_preempt and result.nodes:
                    eviction = preempt(pod, self._cluster, result, tie=tie, started_at=self._started_at)
                    obstacle = explain_preemption(pod, self._cluster, result) if eviction is None else ""
        if not is_waiting:
            self.remove(pod.key)
        if isinstance(result, Placed):
            return result
        if eviction is not None:
            eviction = self._nominate(pod, eviction)
        return Refused(result, eviction, obstacle)

    def _nominate(self, pod: PodInfo, eviction: Eviction) -> Eviction:
        """Nominates the pod. Returns the eviction without victims that are already being deleted."""
        for key in [
            k for k, (other, node) in self._nominated.items() if node == eviction.node and other.priority < pod.priority
        ]:
            self.remove(key)
        for victim in eviction.victims:
            self._cluster.mark_deleting(victim.key, True)
        self.add(pod, eviction.node)
        return replace(eviction, victims=tuple(victim for victim in eviction.victims if not victim.is_deleting))

    def _refused_without(self, pod: PodInfo) -> Sequence[Refusal]:
        """Returns the nodes that do not fit the pod without the nominated pods: it must not depend on pods that may
        never start.
        """
        if not self._nominated or not (pod.required_affinity or any(constraint.hard for constraint in pod.spread)):
            return ()
        with self._hidden(list(self._nominated)):
            return diagnose(pod, self._cluster).refusals

    def _is_waiting_for_victims(self, pod: PodInfo, node: str, failure: Unschedulable) -> bool:
        row = self._cluster.row_of.get(node)
        if row is None or not failure.resolvable(self._cluster)[row]:
            return False
        return any(other.is_deleting and other.priority < pod.priority for other in self._cluster.pods_on[row].values())

    @contextmanager
    def _hidden(self, keys: Sequence[str]) -> Iterator[None]:
        """Removes nominated pods from the cluster within the context."""
        counted = [key for key in keys if key in self._cluster.pod_row]
        for key in counted:
            self._cluster.remove_pod(key)
        try:
            yield
        finally:
            for key in counted:
                self._cluster.add_pod(*self._nominated[key])
