"""Metrics of the queues and of single controllers, with upstream's names and labels."""

from collections import Counter as Tally
from collections.abc import Callable, Collection, Iterator
from dataclasses import field

from prometheus_client import CollectorRegistry, Counter
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.core.backup_status import read_status
from k8sfromscratch.core.dra.claims import POD_CLAIM_ANNOTATION, has_admin_access, has_allocation, label_creation
from k8sfromscratch.core.dra.extended import ANNOTATION as EXTENDED_ANNOTATION

_SECONDS = tuple(10.0**exponent for exponent in range(-8, 2))
_NAME = ("name",)


@mutable_record
class QueueFigures:
    """The measurements of one controller's queue. `list_running_s` returns the age of each plan that has not ended."""

    measure_depth: Callable[[], int]
    list_running_s: Callable[[], list[float]]
    adds: int = 0
    retries: int = 0
    waits_s: FastHistogram = field(default_factory=lambda: FastHistogram(_SECONDS))
    work_s: FastHistogram = field(default_factory=lambda: FastHistogram(_SECONDS))


class WorkQueueMetrics(Collector):
    """The label `name` contains the controller's name."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.queues: dict[str, QueueFigures] = {}
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        adds = CounterMetricFamily("workqueue_adds", "Keys that were added", labels=_NAME)
        retries = CounterMetricFamily("workqueue_retries", "Keys that were added again after a failure", labels=_NAME)
        depth = GaugeMetricFamily("workqueue_depth", "Keys that wait", labels=_NAME)
        waits = HistogramMetricFamily(
            "workqueue_queue_duration_seconds", "How long keys wait before they are worked on", labels=_NAME
        )
        work = HistogramMetricFamily("workqueue_work_duration_seconds", "How long work on a key takes", labels=_NAME)
        unfinished = GaugeMetricFamily(
            "workqueue_unfinished_work_seconds", "Work under way that the work duration does not show yet", labels=_NAME
        )
        longest = GaugeMetricFamily(
            "workqueue_longest_running_processor_seconds", "The longest work under way", labels=_NAME
        )
        for name, queue in self.queues.items():
            running_s = queue.list_running_s()
            adds.add_metric([name], queue.adds)
            retries.add_metric([name], queue.retries)
            depth.add_metric([name], queue.measure_depth())
            waits.add_metric([name], queue.waits_s.accumulate(), queue.waits_s.total)
            work.add_metric([name], queue.work_s.accumulate(), queue.work_s.total)
            unfinished.add_metric([name], sum(running_s))
            longest.add_metric([name], max(running_s, default=0.0))
        yield from (adds, retries, depth, waits, work, unfinished, longest)


class BackupMetrics(Collector):
    """The masters' scheduled backups. `list_nodes` reads a cache."""

    def __init__(self, registry: CollectorRegistry, list_nodes: Callable[[], Collection[Object]]) -> None:
        self._list_nodes = list_nodes
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        failed, succeeded, due = families = [
            GaugeMetricFamily(f"kfs_backup_{name}", text, labels=("node",))
            for name, text in (
                ("failed", "1 if the last scheduled backup of a master has failed"),
                ("last_success_timestamp_seconds", "End of the last successful backup, or 0"),
                ("due_timestamp_seconds", "Time of the next backup. It is in the past if that is overdue"),
            )
        ]
        for node in self._list_nodes():
            if status := read_status(node):
                for family, value in (
                    (failed, bool(status.error)),
                    (succeeded, status.succeeded_s),
                    (due, status.due_s),
                ):
                    family.add_metric([node["metadata"]["name"]], value)
        yield from families


class ClaimMetrics(Collector):
    """ResourceClaims: the present ones, and those that the controller has created. `list_claims` reads a cache."""

    def __init__(self, registry: CollectorRegistry, list_claims: Callable[[], Collection[Object]]) -> None:
        self._list_claims = list_claims
        self._creations = Counter(
            "dynamic_resource_allocation_resourceclaim_creates",
            "Attempts to create a ResourceClaim",
            ["status", "admin_access", "owner_api_group", "owner_api_kind"],
            registry=registry,
        )
        registry.register(self)

    def count_creation(self, claim: Object, is_successful: bool) -> None:
        self._creations.labels(*label_creation(claim, is_successful=is_successful)).inc()

    def collect(self) -> Iterator[Metric]:
        present = GaugeMetricFamily(
            "dynamic_resource_allocation_resource_claims",
            "Present ResourceClaims",
            labels=("allocated", "admin_access", "source"),
        )
        for labels, count in Tally(map(_label_claim, self._list_claims())).items():
            present.add_metric(labels, count)
        yield present


def _label_claim(claim: Object) -> tuple[str, str, str]:
    annotations = annotations_of(claim)
    is_extended = annotations.get(EXTENDED_ANNOTATION) == "true"
    source = (
        "extended_resource" if is_extended else "resource_claim_template" if POD_CLAIM_ANNOTATION in annotations else ""
    )
    return str(has_allocation(claim)).lower(), str(has_admin_access(claim)).lower(), source
