"""The metrics of API priority and fairness."""

from bisect import bisect_left
from collections.abc import Container, Iterator
from typing import TYPE_CHECKING

from k8sfromscratch.components.apiserver.requests.decisions.levels import UNLIMITED, Levels

if TYPE_CHECKING:
    from prometheus_client.core import GaugeMetricFamily, Metric

_WAITS_S = (0.0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0)
_LABELS = ("priority_level", "flow_schema")


class FlowStats:
    """Counts the requests of one flow schema: running, waiting, rejected, and their waiting times."""

    __slots__ = ("dispatched", "executing", "rejected", "seats", "waiting", "waits", "waits_s")

    def __init__(self) -> None:
        self.dispatched = self.executing = self.seats = self.waiting = 0
        self.rejected: dict[str, int] = {}
        self.waits = [0] * (len(_WAITS_S) + 1)
        """The number of waits in each bucket of the histogram. Requests that did not wait are not included."""
        self.waits_s = 0.0

    def start(self, seats: int) -> None:
        self.dispatched += 1
        self.executing += 1
        self.seats += seats

    def end(self, seats: int) -> None:
        self.executing -= 1
        self.seats -= seats

    def reject(self, reason: str) -> None:
        self.rejected[reason] = self.rejected.get(reason, 0) + 1

    def record_wait(self, duration_s: float) -> None:
        self.waits[bisect_left(_WAITS_S, duration_s)] += 1
        self.waits_s += duration_s


class FlowMetrics:
    def __init__(self) -> None:
        self.levels: Levels | None = None
        self._stats: dict[tuple[str, str], FlowStats] = {}

    def get(self, level: str, schema: str) -> FlowStats:
        return self._stats.setdefault((level, schema), FlowStats())

    def list_stats(self, level: str) -> list[FlowStats]:
        return [stats for (name, _), stats in self._stats.items() if name == level]

    def keep_only(self, labels: Container[tuple[str, str]]) -> None:
        """Removes the series of all other pairs of a priority level and a flow schema."""
        self._stats = {key: stats for key, stats in self._stats.items() if key in labels}

    def collect(self) -> "Iterator[Metric]":
        from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

        rejected = CounterMetricFamily(
            "apiserver_flowcontrol_rejected_requests",
            "Requests that were rejected, by reason.",
            labels=(*_LABELS, "reason"),
        )
        for labels, stats in self._stats.items():
            for reason, count in stats.rejected.items():
                rejected.add_metric([*labels, reason], count)
        yield rejected
        dispatched = CounterMetricFamily(
            "apiserver_flowcontrol_dispatched_requests", "Requests that got a seat.", labels=_LABELS
        )
        for labels, stats in self._stats.items():
            dispatched.add_metric(labels, stats.dispatched)
        yield dispatched
        yield self._fill_current(
            "waiting",
            GaugeMetricFamily(
                "apiserver_flowcontrol_current_inqueue_requests", "Requests that wait in queues.", labels=_LABELS
            ),
        )
        yield self._fill_current(
            "executing",
            GaugeMetricFamily(
                "apiserver_flowcontrol_current_executing_requests", "Requests that are being served.", labels=_LABELS
            ),
        )
        yield self._fill_current(
            "seats",
            GaugeMetricFamily(
                "apiserver_flowcontrol_current_executing_seats",
                "Seats of the requests that are being served.",
                labels=_LABELS,
            ),
        )
        yield self._build_waits()
        yield self._fill_limit(
            "nominal",
            GaugeMetricFamily(
                "apiserver_flowcontrol_nominal_limit_seats", "Seats of the level's share.", labels=("priority_level",)
            ),
        )
        yield self._fill_limit(
            "minimum",
            GaugeMetricFamily(
                "apiserver_flowcontrol_lower_limit_seats",
                "Seats that the level always has.",
                labels=("priority_level",),
            ),
        )
        yield self._fill_limit(
            "maximum",
            GaugeMetricFamily(
                "apiserver_flowcontrol_upper_limit_seats",
                "Seats that the level can have with borrowed ones.",
                labels=("priority_level",),
            ),
        )

    def _fill_current(self, attribute: str, gauge: "GaugeMetricFamily") -> "Metric":
        """Fills a gauge with an attribute of each flow schema."""
        for labels, stats in self._stats.items():
            gauge.add_metric(labels, getattr(stats, attribute))
        return gauge

    def _fill_limit(self, attribute: str, gauge: "GaugeMetricFamily") -> "Metric":
        """Fills a gauge with an attribute of each priority level."""
        for level in () if self.levels is None else self.levels.by_name.values():
            seats = getattr(level, attribute)
            gauge.add_metric((level.name,), float("inf") if seats >= UNLIMITED else seats)
        return gauge

    def _build_waits(self) -> "Metric":
        from prometheus_client.core import HistogramMetricFamily

        waits = HistogramMetricFamily(
            "apiserver_flowcontrol_request_wait_duration_seconds",
            "Time that requests spent in queues.",
            labels=_LABELS,
        )
        for labels, stats in self._stats.items():
            total, buckets = 0, []
            for le, count in zip((*map(str, _WAITS_S), "+Inf"), stats.waits, strict=True):
                total += count
                buckets.append((le, float(total)))
            waits.add_metric(labels, buckets, stats.waits_s)
        return waits
