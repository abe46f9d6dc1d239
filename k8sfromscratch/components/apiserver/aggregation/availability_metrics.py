"""Metrics of APIServices that are not available. Alerts use them."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import API_SERVICES
from k8sfromscratch.components.apiserver.store.catalog import CacheView

if TYPE_CHECKING:
    from prometheus_client.core import Metric


class AvailabilityMetrics:
    def __init__(self, view: CacheView) -> None:
        self._view = view
        self._failures: dict[tuple[str, str], int] = {}
        """(APIService, reason) -> how often the APIService was available and became unavailable for this reason."""

    def record(self, old: Object, new: Object) -> None:
        """Counts the change of an APIService if it is no longer available."""
        condition = condition_of(new, "Available")
        if is_condition_true(old, "Available") and condition is not None and condition["status"] != "True":
            key = new["metadata"]["name"], condition.get("reason", "")
            self._failures[key] = self._failures.get(key, 0) + 1

    def collect(self) -> "Iterator[Metric]":
        from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

        present = GaugeMetricFamily(
            "aggregator_unavailable_apiservice", "1 if the APIService is not available.", labels=["name"]
        )
        for obj in self._view.list(API_SERVICES):
            present.add_metric([obj["metadata"]["name"]], float(not is_condition_true(obj, "Available")))
        yield present
        failures = CounterMetricFamily(
            "aggregator_unavailable_apiservice",
            "Changes of APIServices from available to unavailable, by reason.",
            labels=["name", "reason"],
        )
        self._failures = {key: count for key, count in self._failures.items() if self._view.get(API_SERVICES, key[0])}
        for labels, count in self._failures.items():
            failures.add_metric(labels, count)
        yield failures
