"""Metrics of the queues and of single controllers, with upstream's names and labels."""

from collections import Counter as Tally
from collections.abc import Callable, Collection, Iterator

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.core.dra.claims import POD_CLAIM_ANNOTATION, has_admin_access, has_allocation, label_creation
from k8sfromscratch.core.dra.extended import ANNOTATION as EXTENDED_ANNOTATION

_SECONDS = tuple(10.0**exponent for exponent in range(-8, 2))


class WorkQueueMetrics:
    """The label `name` contains the controller's name."""

    def __init__(self, registry: CollectorRegistry) -> None:
        def histogram(name: str, text: str) -> Histogram:
            return Histogram(name, text, ["name"], registry=registry, buckets=_SECONDS)

        self.adds = Counter("workqueue_adds", "Keys that were added", ["name"], registry=registry)
        self.retries = Counter(
            "workqueue_retries", "Keys that were added again after a failure", ["name"], registry=registry
        )
        self.depth = Gauge("workqueue_depth", "Keys that wait", ["name"], registry=registry)
        self.queue_duration = histogram(
            "workqueue_queue_duration_seconds", "How long keys wait before they are worked on"
        )
        self.work_duration = histogram("workqueue_work_duration_seconds", "How long work on a key takes")
        self.unfinished = Gauge(
            "workqueue_unfinished_work_seconds",
            "Work under way that the work duration does not show yet",
            ["name"],
            registry=registry,
        )
        self.longest = Gauge(
            "workqueue_longest_running_processor_seconds", "The longest work under way", ["name"], registry=registry
        )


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
