"""Metrics of the scheduler, with upstream's names."""

from collections.abc import Mapping

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.dra.claims import label_creation

_BUCKETS_S = tuple(0.001 * 2**exponent for exponent in range(15))
_POD_BUCKETS_S = tuple(0.01 * 2**exponent for exponent in range(20))
_ATTEMPTS_MAX = 15
"""Pods with this number of attempts or more share one label."""


class SchedulerMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        self._attempts = Counter(
            "scheduler_schedule_attempts",
            "Attempts to schedule pods, by the result",
            ["result", "profile"],
            registry=registry,
        )
        self._duration = Histogram(
            "scheduler_scheduling_attempt_duration_seconds",
            "Scheduling attempt latency with binding",
            ["result", "profile"],
            registry=registry,
            buckets=_BUCKETS_S,
        )
        self._decision = Histogram(
            "scheduler_scheduling_algorithm_duration_seconds",
            "Time to decide for one pod, without binding",
            registry=registry,
            buckets=_BUCKETS_S,
        )
        self._pod_duration = Histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            "Time between a pod's first entry into the active queue and its binding, with all attempts",
            ["attempts"],
            registry=registry,
            buckets=_POD_BUCKETS_S,
        )
        self._pod_attempts = Histogram(
            "scheduler_pod_scheduling_attempts",
            "Attempts that each scheduled pod needed",
            registry=registry,
            buckets=(1, 2, 4, 8, 16),
        )
        self._preemptions = Counter(
            "scheduler_preemption_attempts", "Attempts to make room by evicting pods", registry=registry
        )
        self._victims = Histogram(
            "scheduler_preemption_victims",
            "Pods that one preemption evicts",
            registry=registry,
            buckets=(1, 2, 4, 8, 16, 32, 64),
        )
        self._pending = Gauge(
            "scheduler_pending_pods", "Pending pods, by where they wait", ["queue"], registry=registry
        )
        self._shown: dict[str, int] = {}

        self._claims = Counter(
            "dynamic_resource_allocation_resourceclaim_creates",
            "Attempts to create a ResourceClaim for the extended resources of a pod",
            ["status", "admin_access", "owner_api_group", "owner_api_kind"],
            registry=registry,
        )

    def count_claim(self, claim: Object, is_successful: bool) -> None:
        self._claims.labels(*label_creation(claim, is_successful=is_successful)).inc()

    def decide(self, duration_s: float) -> None:
        self._decision.observe(duration_s)

    def attempt(self, profile: str, result: str, duration_s: float) -> None:
        self._attempts.labels(result, profile).inc()
        self._duration.labels(result, profile).observe(duration_s)

    def schedule(self, attempts: int, duration_s: float) -> None:
        """Records a pod that has got its node after a number of attempts."""
        label = str(attempts) if attempts < _ATTEMPTS_MAX else f"{_ATTEMPTS_MAX}+"
        self._pod_duration.labels(label).observe(duration_s)
        self._pod_attempts.observe(attempts)

    def preempt(self, victims: int) -> None:
        self._preemptions.inc()
        self._victims.observe(victims)

    def show_pending(self, counts: Mapping[str, int]) -> None:
        for queue, count in counts.items():
            if self._shown.get(queue) != count:
                self._shown[queue] = count
                self._pending.labels(queue).set(count)
