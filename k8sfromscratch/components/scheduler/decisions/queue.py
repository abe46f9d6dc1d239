"""Scheduling queue: selects the next pending pod to schedule.

A pending pod is in one of upstream's three queues:

    active          a heap, ordered by priority, turn and time: `pop` returns its first pod
    backoff         scheduling failed, and a change since then may help: becomes active after its backoff (1 s to 10 s)
    unschedulable   scheduling failed, and nothing has changed: waits for a relevant event, at most 5 minutes

    invariant: a pod's key is in exactly one queue, or in flight (returned by `pop`, result not reported yet).

Unlike in upstream's queue, namespaces take turns among pods of the same priority. A pod gets the turn after the last one
of its namespace, or after the present one. So a new pod does not wait for the 10,000 pods of another tenant.

No operation iterates over all pending pods. Backoff is a heap, ordered by time. The unschedulable pods are ordered by
the time of their failure, and indexed by the plugins that rejected them. So an event finds the pods that it may help.

An event can arrive while a pod is in flight. `move` therefore stores the current cycle for the plugins that the event
concerns. If one of these plugins rejects a pod that was popped earlier, the pod moves to backoff instead of
unschedulable.
"""

import heapq
import itertools
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Literal

from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.scheduling.pod import PodInfo
from k8sfromscratch.core.scheduling.profile import FILTERS

INITIAL_BACKOFF_S = 1.0
MAX_BACKOFF_S = 10.0
MAX_UNSCHEDULABLE_S = 300.0

Change = Literal["node", "node-freed", "pod-assigned", "pod-updated", "storage", "devices", "device-class", "all"]

HELPS: dict[Change, tuple[str, ...]] = {
    "node": FILTERS,
    "node-freed": (
        "NodePorts",
        "NodeResourcesFit",
        "VolumeRestrictions",
        "NodeVolumeLimits",
        "PodTopologySpread",
        "InterPodAffinity",
    ),
    "pod-assigned": ("PodTopologySpread", "InterPodAffinity"),
    "storage": ("NodeVolumeLimits", "VolumeBinding", "VolumeZone"),
    "devices": ("DynamicResources",),
    "device-class": ("DynamicResources", "NodeResourcesFit"),
}
"""Change -> the plugins that may accept a pod after it. Upstream calls them queueing hints."""


@dataclass(slots=True)
class Waiting:
    """A pending pod and its state in the queue."""

    pod: PodInfo
    attempts: int = 0
    since: float = 0.0
    """When it entered its current queue."""
    plugins: frozenset[str] = frozenset()
    token: int = 0
    """Identifies its entry in the active heap. Entries with other tokens are stale."""
    popped_in: int = 0
    """The cycle in which `pop` last returned it."""
    moved_in: int = -1
    """The cycle of the last event that concerned only this pod and few others."""
    retry_at: float = 0.0
    """The end of its backoff. Entries of the backoff heap with another time are stale."""
    effort: float = 0
    """What the search for devices has spent in this attempt, see `core.dra.effort`."""
    first_active_at: float | None = None
    """When it became active for the first time. The metric for SLOs of scheduling starts here."""


@dataclass(slots=True)
class Queue:
    """The pending pods. All times are in seconds of one monotonic clock."""

    initial_backoff_s: float = INITIAL_BACKOFF_S
    max_backoff_s: float = MAX_BACKOFF_S
    waiting: dict[str, Waiting] = field(default_factory=dict)
    active: list[tuple[int, int, int, str]] = field(default_factory=list)
    backoff: set[str] = field(default_factory=set)
    unschedulable: dict[str, None] = field(default_factory=dict)
    """Ordered by time; the first pod has waited longest."""
    gated: set[str] = field(default_factory=set)
    in_flight: set[str] = field(default_factory=set)
    _token: int = 0
    _turn: int = 0
    _last_turns: dict[str, int] = field(default_factory=dict)
    """Namespace -> the turn of its last pod in the active heap."""
    _cycle: int = 0
    _moved_in_cycle: dict[str, int] = field(default_factory=dict)
    """Plugin -> the cycle of the last event that may change its result."""
    _backoff_ends: list[tuple[float, str]] = field(default_factory=list)
    """A heap of times and keys. It can contain stale entries."""
    _refused_by: dict[str, dict[str, None]] = field(default_factory=dict)
    """Plugin -> the unschedulable pods that it rejected."""

    def add(self, pod: PodInfo, now: float) -> None:
        """Adds or updates a pod without a node.

        A changed pod becomes active at once. For a pod in flight, only the stored object is replaced.
        """
        entry = self.waiting.get(pod.key)
        if entry is None or entry.pod.uid != pod.uid:
            self.remove(pod.key)
            entry = self.waiting[pod.key] = Waiting(pod)
        entry.pod = pod
        if pod.key in self.in_flight:
            return
        self._forget_place(pod.key)
        if pod.gated:
            self.gated.add(pod.key)
        else:
            self._activate(entry, now)

    def remove(self, key: str) -> None:
        self._forget_place(key)
        self.in_flight.discard(key)
        self.waiting.pop(key, None)

    def pop(self, now: float) -> Waiting | None:
        """Returns the next pod to schedule, or None."""
        self._flush(now)
        while self.active:
            _, turn, token, key = heapq.heappop(self.active)
            self._turn, namespace = max(self._turn, turn), key.partition("/")[0]
            if self._last_turns.get(namespace) == turn:
                del self._last_turns[namespace]
            entry = self.waiting.get(key)
            if entry is None or entry.token != token:
                continue  # a stale entry: the pod was removed or became active again
            self._cycle += 1
            entry.token, entry.popped_in = 0, self._cycle
            entry.attempts += 1
            self.in_flight.add(key)
            return entry
        return None

    def resume(self, key: str, now: float) -> None:
        """Makes a popped pod active again, because its attempt was paused."""
        if key in self.in_flight:
            self.in_flight.remove(key)
            self.waiting[key].attempts -= 1
            self._activate(self.waiting[key], now)

    def failed(self, key: str, plugins: frozenset[str], now: float) -> None:
        """Reports that no node fits a popped pod.

        If `plugins` is empty, the attempt itself failed, and the pod is retried after its backoff.
        """
        entry = self.waiting.get(key)
        self.in_flight.discard(key)
        if entry is None:
            return
        entry.since, entry.plugins, entry.effort = now, plugins, 0
        if entry.pod.gated:
            self.gated.add(key)
        elif not plugins or entry.popped_in <= max(
            entry.moved_in, *(self._moved_in_cycle.get(plugin, -1) for plugin in plugins)
        ):
            self._back_off(entry, now + self.backoff_s(entry.attempts))
        else:
            self.unschedulable[key] = None
            for plugin in plugins:
                self._refused_by.setdefault(plugin, {})[key] = None

    def move(self, change: Change, now: float, concerns: Callable[[PodInfo], bool] = lambda pod: True) -> None:
        """Reports a change. Unschedulable pods that it may help become active, at the earliest after their backoff.

        `concerns` excludes pods that the change cannot help. After a change of a node, a pod's second attempt needs no
        backoff: in a new cluster, the first pods often fail because their node is not ready yet. Upstream's scheduler
        skips every backoff while it has no other pod (KEP-5142).
        """
        for plugin in HELPS.get(change, FILTERS):
            self._moved_in_cycle[plugin] = self._cycle
            for key in list(self._refused_by.get(plugin, ())):
                if concerns((entry := self.waiting[key]).pod):
                    self._release(key, now, has_backoff=change != "node" or entry.attempts > 1)

    def move_pods(self, keys: Iterable[str], change: Change, now: float) -> None:
        """Reports a change that can help only these pods, like `move`. Does not iterate over other pods."""
        for key in keys:
            entry = self.waiting.get(key)
            if entry is None:
                continue
            entry.moved_in = self._cycle
            if key in self.unschedulable and not entry.plugins.isdisjoint(HELPS.get(change, FILTERS)):
                self._release(key, now)

    def skip_backoff(self, keys: Iterable[str], now: float) -> None:
        """Makes those of the pods active that wait only for the end of their backoff."""
        for key in keys:
            if key in self.backoff:
                self.backoff.remove(key)
                self._activate(self.waiting[key], now)

    def next_wake(self) -> float | None:
        """Returns the time from which `pop` may return a pod without a new event, or None."""
        self._drop_stale_ends()
        times = [self._backoff_ends[0][0]] if self._backoff_ends else []
        times += [self.waiting[key].since + MAX_UNSCHEDULABLE_S for key in itertools.islice(self.unschedulable, 1)]
        return min(times, default=None)

    def pending(self) -> dict[str, int]:
        """Returns the number of pods per queue, for the metric scheduler_pending_pods."""
        active = len(self.waiting) - len(self.backoff) - len(self.unschedulable) - len(self.gated) - len(self.in_flight)
        return {
            "active": active,
            "backoff": len(self.backoff),
            "unschedulable": len(self.unschedulable),
            "gated": len(self.gated),
        }

    def _flush(self, now: float) -> None:
        self._drop_stale_ends()
        while self._backoff_ends and self._backoff_ends[0][0] <= now:
            _, key = heapq.heappop(self._backoff_ends)
            self.backoff.discard(key)
            self._activate(self.waiting[key], now)
            self._drop_stale_ends()
        while (
            self.unschedulable
            and self.waiting[key := next(iter(self.unschedulable))].since + MAX_UNSCHEDULABLE_S <= now
        ):
            self._release(key, now)

    def _drop_stale_ends(self) -> None:
        """Removes stale entries from the start of the backoff heap."""
        while self._backoff_ends:
            at, key = self._backoff_ends[0]
            if key in self.backoff and self.waiting[key].retry_at == at:
                return
            heapq.heappop(self._backoff_ends)

    def _release(self, key: str, now: float, *, has_backoff: bool = True) -> None:
        self._forget_unschedulable(key)
        entry = self.waiting[key]
        until = entry.since + self.backoff_s(entry.attempts)
        if until <= now or not has_backoff:
            self._activate(entry, now)
        else:
            self._back_off(entry, until)

    def _back_off(self, entry: Waiting, until: float) -> None:
        entry.retry_at = until
        self.backoff.add(entry.pod.key)
        heapq.heappush(self._backoff_ends, (until, entry.pod.key))

    def _activate(self, entry: Waiting, now: float) -> None:
        self._token += 1
        entry.since, entry.token = now, self._token
        if entry.first_active_at is None:
            entry.first_active_at = now
        namespace = entry.pod.namespace
        turn = self._last_turns[namespace] = max(self._turn, self._last_turns.get(namespace, 0)) + 1
        heapq.heappush(self.active, (-entry.pod.priority, turn, self._token, entry.pod.key))

    def _forget_place(self, key: str) -> None:
        self.backoff.discard(key)
        self._forget_unschedulable(key)
        self.gated.discard(key)
        entry = self.waiting.get(key)
        if entry is not None:
            entry.token = 0

    def _forget_unschedulable(self, key: str) -> None:
        if key in self.unschedulable:
            del self.unschedulable[key]
            for plugin in self.waiting[key].plugins:
                del self._refused_by[plugin][key]

    def backoff_s(self, attempts: int) -> float:
        return backoff_s(self.initial_backoff_s, self.max_backoff_s, doublings=attempts - 1)
