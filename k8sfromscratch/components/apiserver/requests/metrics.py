"""The metrics of the apiserver. `request_metrics` and `flow_metrics` contain those of requests."""

from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import TYPE_CHECKING

from k8sfromscratch.client.component_metrics import register_component
from k8sfromscratch.component_base.telemetry.metric_source import MetricSource, register_source
from k8sfromscratch.components.apiserver.requests.flow_metrics import FlowMetrics
from k8sfromscratch.components.apiserver.requests.request_metrics import (
    KIND_LABELS,
    Kind,
    RequestMetrics,
    build_labels,
)
from k8sfromscratch.components.apiserver.store.catalog import Catalog

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry
    from prometheus_client.core import Metric


class Metrics:
    def __init__(self, sources: Iterable[MetricSource] = ()) -> None:
        """`sources` are the metrics of other parts."""
        self.requests = RequestMetrics()
        self.flows = FlowMetrics()
        self._sources: list[MetricSource] = [self.requests, self.flows, *sources]
        self._inflight: dict[str, int] = {}
        self._long_running: dict[Kind, int] = {}
        self._objects: dict[str, int] = {}
        self._rejected: dict[str, int] = {}

    @cached_property
    def registry(self) -> "CollectorRegistry":
        from prometheus_client import CollectorRegistry

        registry = CollectorRegistry()
        register_component(registry)
        register_source(registry, self)
        return registry

    def add(self, source: MetricSource) -> None:
        self._sources.append(source)

    def set_inflight(self, kind: str, count: int) -> None:
        self._inflight[kind] = count

    def count_rejected(self, kind: str) -> None:
        self._rejected[kind] = self._rejected.get(kind, 0) + 1

    def add_long_running(self, kind: Kind, change: int) -> None:
        self._long_running[kind] = self._long_running.get(kind, 0) + change

    def set_objects(self, counts: dict[str, int]) -> None:
        """Sets the number of objects of all resources."""
        self._objects = counts

    def forget_deleted(self, catalog: Catalog) -> None:
        """Removes the series of resources that are no longer served."""

        def is_served(kind: Kind) -> bool:
            _, group, version, resource, subresource, _ = kind
            return not resource or catalog.is_served(group, version, resource, subresource)

        self.requests.keep_only(is_served)
        self._long_running = {kind: count for kind, count in self._long_running.items() if count or is_served(kind)}

    def collect(self) -> "Iterator[Metric]":
        from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

        for source in self._sources:
            yield from source.collect()
        inflight = GaugeMetricFamily(
            "apiserver_current_inflight_requests", "Requests that are being served, by kind.", labels=["request_kind"]
        )
        for kind, count in self._inflight.items():
            inflight.add_metric([kind], count)
        yield inflight
        long_running = GaugeMetricFamily(
            "apiserver_longrunning_requests", "Open watches and streams.", labels=KIND_LABELS
        )
        for labels, count in self._long_running.items():
            long_running.add_metric(build_labels(labels), count)
        yield long_running
        objects = GaugeMetricFamily("apiserver_storage_objects", "Stored objects by resource.", labels=["resource"])
        for resource, count in self._objects.items():
            objects.add_metric([resource], count)
        yield objects
        rejected = CounterMetricFamily(
            "apiserver_dropped_requests",
            "Watches and streams that were rejected, because their user has too many of them.",
            labels=["request_kind"],
        )
        for kind, count in self._rejected.items():
            rejected.add_metric([kind], count)
        yield rejected
