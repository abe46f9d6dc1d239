"""Finds out which resources of the node are scarce, and for how long.

    Observation ─► Pressure.observe ─► conditions: MemoryPressure, DiskPressure, PIDPressure
                                    ─► thresholds for which the kubelet must reclaim resources, the most urgent first

A threshold is met if less than its minimum is available. It stays met until its minimum reclaim is available, too, so
that the next eviction does not follow at once. A condition stays true for the transition period after its last
threshold was met. A node whose usage oscillates therefore does not attract new pods. `eviction` selects the
pod to evict.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.pods.static_pods import is_static_pod
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.thresholds import CONDITIONS, PODS_MEMORY, SIGNALS, Amount, Threshold
from k8sfromscratch.core.pods.tolerations import tolerates

CRITICAL_PRIORITY = 2_000_000_000
"""Pods with this priority or a higher one belong to the system."""
MEMORY_TAINT = ("node.kubernetes.io/memory-pressure", "", "NoSchedule")


@record
class Observation:
    """Available amount and capacity of one resource. A capacity of 0 means that it is unknown: some file systems do not
    count inodes.
    """

    available: int
    capacity: int


class Pressure:
    """Remembers since when each threshold is met, and when each condition was last observed."""

    def __init__(self, thresholds: Sequence[Threshold], transition_s: float = 300.0) -> None:
        order = list(SIGNALS)
        # If the services do not use their reserve, the pods reach their limit while the machine still has memory.
        hard = (each for each in thresholds if each.signal == "memory.available" and each.is_hard)
        of_pods = [Threshold(PODS_MEMORY, each.minimum, each.reclaim) for each in hard]
        self._thresholds = sorted([*thresholds, *of_pods], key=lambda threshold: order.index(threshold.signal))
        self._transition = timedelta(seconds=transition_s)
        self._met_since: dict[Threshold, datetime] = {}
        self._reclaiming: frozenset[Threshold] = frozenset()
        self._last_observed: dict[str, datetime] = {}
        self.conditions: tuple[str, ...] = ()
        """The conditions that are true."""

    def observe(self, found: Mapping[str, Observation], now: datetime) -> list[Threshold]:
        """Updates the conditions. Returns the thresholds whose grace period has passed. `found` is by signal."""
        met = [
            threshold
            for threshold in self._thresholds
            if _is_met(threshold, found, with_reclaim=threshold in self._reclaiming)
        ]
        self._met_since = {threshold: self._met_since.get(threshold, now) for threshold in met}
        self._last_observed |= {SIGNALS[threshold.signal].condition: now for threshold in met}
        self.conditions = tuple(
            condition
            for condition in CONDITIONS
            if condition in self._last_observed
            and (self._last_observed[condition] == now or now - self._last_observed[condition] < self._transition)
        )
        due = [each for each in met if now - self._met_since[each] >= timedelta(seconds=each.grace_s or 0)]
        self._reclaiming = frozenset(due)
        return due


def list_unresolved(thresholds: Iterable[Threshold], found: Mapping[str, Observation]) -> list[Threshold]:
    """Returns the thresholds that are still met after the kubelet has deleted unused files."""
    return [threshold for threshold in thresholds if _is_met(threshold, found, with_reclaim=True)]


def _is_met(threshold: Threshold, found: Mapping[str, Observation], *, with_reclaim: bool) -> bool:
    observation = found.get(threshold.signal)
    if observation is None or observation.capacity <= 0:
        return False
    reclaim = threshold.reclaim if with_reclaim else Amount()
    wanted = threshold.minimum.of(observation.capacity) + reclaim.of(observation.capacity)
    return observation.available < wanted


def is_critical(pod: Object) -> bool:
    """Returns whether the node needs the pod, so that the kubelet never evicts it and always accepts it."""
    return is_static_pod(pod) or int(pod["spec"].get("priority") or 0) >= CRITICAL_PRIORITY


def is_refused(pod: Object, conditions: Collection[str]) -> bool:
    """Returns whether a node with these conditions refuses a new pod.

    Memory pressure matters only to BestEffort pods without a toleration. Every other condition matters to all pods.
    """
    if not conditions or is_critical(pod):
        return False
    if set(conditions) != {"MemoryPressure"}:
        return True
    return compute_qos_class(pod) == "BestEffort" and not any(
        tolerates(toleration, MEMORY_TAINT) for toleration in pod["spec"].get("tolerations") or ()
    )
