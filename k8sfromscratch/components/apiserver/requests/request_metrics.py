"""Counts the requests of the apiserver, and measures their durations.

    apiserver_request_total                   all requests, with their status codes
    apiserver_request_duration_seconds        the time until the response; long-running requests are left out
    apiserver_request_sli_duration_seconds    the same without the time in which the apiserver waited for others: for a
                                              free seat, and for webhooks. SLO alerts use it.
    apiserver_request_terminations_total      requests that the apiserver has ended to protect itself

`component_base.telemetry.metric_source` explains why requests are counted without prometheus_client.
"""

from collections.abc import Callable, Iterator, Mapping
from contextvars import ContextVar
from typing import TYPE_CHECKING, TypeVar

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.components.apiserver.requests.info import RequestInfo

if TYPE_CHECKING:
    from prometheus_client.core import HistogramMetricFamily, Metric

COMPONENT = "apiserver"
KIND_LABELS = ("verb", "group", "version", "resource", "subresource", "scope", "component")

# The buckets of apiserver_request_duration_seconds. They include those of upstream, which dashboards and SLO rules use.
_DURATIONS_S = (0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60)
# The number of label combinations. More can occur only if extension apiservers return many different status codes. The
# additional combinations share one entry.
_KEPT_MAX = 20_000
_VERBS = {
    "get": "GET",
    "head": "GET",
    "list": "LIST",
    "watch": "WATCH",
    "create": "POST",
    "post": "POST",
    "update": "PUT",
    "put": "PUT",
    "patch": "PATCH",
    "delete": "DELETE",
    "deletecollection": "DELETE",
    "connect": "CONNECT",
}
_OTHER_VERB = "other"
"""The label for unknown methods. Otherwise, clients could create any number of time series (CVE-2020-8552)."""

Key = TypeVar("Key")
Kind = tuple[str, str, str, str, str, str]
"""The labels of a request: verb, group, version, resource, subresource, scope."""

waited_s: ContextVar[float] = ContextVar("waited_s", default=0.0)
"""How long the apiserver has waited for seats and webhooks in the present request. `record_wait` adds to it."""


def record_wait(duration_s: float) -> None:
    """Excludes a wait of the present request from the metric for SLOs. Call it in the request's own task."""
    waited_s.set(waited_s.get() + duration_s)


def build_kind(info: RequestInfo, *, content_type: str = "", is_served: bool = True) -> Kind:
    """Returns the labels of a request. If its resource is not served, most are empty, because clients can send any path."""
    verb = _VERBS.get(info.verb, _OTHER_VERB)
    if verb == "PATCH" and content_type.startswith("application/apply-patch"):
        verb = "APPLY"
    if not is_served:
        return verb, "", "", "", "", ""
    return verb, info.group, info.version, info.resource, info.subresource, info.scope


def build_labels(kind: Kind) -> list[str]:
    """Returns the values of KIND_LABELS."""
    return [*kind, COMPONENT]


def _read_dry_run(request: Request) -> str:
    """Returns the label `dry_run`: empty, `All`, or `invalid`."""
    values = request.query.get("dryRun")
    if not values:
        return ""
    return "All" if set(values) == {"All"} else "invalid"


class RequestMetrics:
    def __init__(self) -> None:
        self._counts: dict[tuple[Kind, str, int], int] = {}
        """The number of requests by their labels, dry run and status code."""
        self._durations: dict[tuple[Kind, str], FastHistogram] = {}
        self._own_durations: dict[Kind, FastHistogram] = {}
        self._terminations: dict[tuple[Kind, int], int] = {}

    def observe(self, kind: Kind, request: Request, code: int, duration_s: float | None) -> None:
        """Counts a request. `duration_s` is None for long-running requests."""
        counts, dry_run = self._counts, _read_dry_run(request)
        key = (kind, dry_run, code)
        if key not in counts and len(counts) >= _KEPT_MAX:
            kind = (_OTHER_VERB, "", "", "", "", "")
            key = (kind, dry_run, code)
        counts[key] = counts.get(key, 0) + 1
        if duration_s is None:
            return
        durations = self._durations.get((kind, dry_run))
        if durations is None:
            durations = self._durations[kind, dry_run] = FastHistogram(_DURATIONS_S)
            self._own_durations.setdefault(kind, FastHistogram(_DURATIONS_S))
        durations.observe(duration_s)
        self._own_durations[kind].observe(duration_s - waited_s.get())

    def terminate(self, kind: Kind, code: int) -> None:
        """Counts a request that the apiserver has rejected or ended because of its load or a time limit."""
        self._terminations[kind, code] = self._terminations.get((kind, code), 0) + 1

    def keep_only(self, is_kept: Callable[[Kind], bool]) -> None:
        """Removes the series of all other kinds of requests."""
        self._counts = {key: count for key, count in self._counts.items() if is_kept(key[0])}
        self._durations = {key: histogram for key, histogram in self._durations.items() if is_kept(key[0])}
        self._own_durations = {kind: histogram for kind, histogram in self._own_durations.items() if is_kept(kind)}
        self._terminations = {key: count for key, count in self._terminations.items() if is_kept(key[0])}

    def collect(self) -> "Iterator[Metric]":
        from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily

        requests = CounterMetricFamily(
            "apiserver_request",
            "Requests by verb, resource and status code.",
            labels=(*KIND_LABELS, "dry_run", "code"),
        )
        for (kind, dry_run, code), count in self._counts.items():
            requests.add_metric([*build_labels(kind), dry_run, str(code)], count)
        yield requests
        durations = HistogramMetricFamily(
            "apiserver_request_duration_seconds",
            "Time between a request and its response.",
            labels=(*KIND_LABELS, "dry_run"),
        )
        _fill(durations, self._durations, lambda key: [*build_labels(key[0]), key[1]])
        yield durations
        own = HistogramMetricFamily(
            "apiserver_request_sli_duration_seconds",
            "Time between a request and its response without waits for a free seat and for webhooks.",
            labels=KIND_LABELS,
        )
        _fill(own, self._own_durations, build_labels)
        yield own
        terminations = CounterMetricFamily(
            "apiserver_request_terminations",
            "Requests that the apiserver has ended because of its load or a time limit.",
            labels=(*KIND_LABELS, "code"),
        )
        for (kind, code), count in self._terminations.items():
            terminations.add_metric([*build_labels(kind), str(code)], count)
        yield terminations


def _fill(
    family: "HistogramMetricFamily", histograms: Mapping[Key, FastHistogram], label: Callable[[Key], list[str]]
) -> None:
    for key, histogram in histograms.items():
        family.add_metric(label(key), histogram.accumulate(), histogram.total)
