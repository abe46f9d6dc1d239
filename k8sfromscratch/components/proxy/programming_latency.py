"""Measures the time between the change of a Service or pod and the packet rules that contain it.

The endpointslice controller writes the time of the change into an annotation of the EndpointSlice. The measurement is
therefore wrong by the difference between the clocks of the machines.
"""

from datetime import datetime

from prometheus_client import CollectorRegistry, Histogram

from k8sfromscratch.api.annotations import LAST_CHANGE_TRIGGER
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.component_base.clock import Clock

_BUCKETS_S = (0.25, 0.5, *range(1, 60), *range(60, 120, 5), *range(120, 301, 30))


class ProgrammingLatency:
    """`record_change` is a handler for an informer of EndpointSlices."""

    def __init__(self, registry: CollectorRegistry, clock: Clock) -> None:
        self._clock, self._started = clock, clock.now()
        self._changes: list[datetime] = []
        self._histogram = Histogram(
            "kubeproxy_network_programming_duration_seconds",
            "Time between the change of a Service or pod and the rules that contain it",
            registry=registry,
            buckets=_BUCKETS_S,
        )

    def record_change(self, old: Object | None, new: Object | None) -> None:
        """Stores when the change happened. Ignores changes from before the start, which no rules were waiting for."""
        trigger = _read_trigger(new)
        if trigger and trigger != _read_trigger(old) and (changed := parse_time(trigger)) >= self._started:
            self._changes.append(changed)

    def take(self) -> list[datetime]:
        """Returns the changes that the next rules will contain. If writing them fails, pass them to `restore`."""
        changes, self._changes = self._changes, []
        return changes

    def restore(self, changes: list[datetime]) -> None:
        self._changes = [*changes, *self._changes]

    def observe(self, changes: list[datetime]) -> None:
        """Records changes that the kernel now applies."""
        now = self._clock.now()
        for changed in changes:
            self._histogram.observe(max((now - changed).total_seconds(), 0.0))


def _read_trigger(obj: Object | None) -> str:
    return "" if obj is None else annotations_of(obj).get(LAST_CHANGE_TRIGGER, "")
