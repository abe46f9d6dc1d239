"""Decides whether a pod can be evicted under its PodDisruptionBudget.

Source: pkg/registry/core/pod/storage/eviction.go.
"""

from collections.abc import Sequence

from k8sfromscratch.api import errors
from k8sfromscratch.api.conditions import conditions_of, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.common.records import record

_DISRUPTED_PODS_MAX = 2000
"""The maximum number of evictions that the disruption controller has not counted yet."""

_PROCESSED_AFTER_S = 10


@record
class Verdict:
    """The permission to evict a pod. `budget` is the budget to charge, or None if no PodDisruptionBudget applies."""

    budget: Object | None = None

    @property
    def budget_name(self) -> str:
        return self.budget["metadata"]["name"] if self.budget else ""


def judge_eviction(pod: Object, budgets: Sequence[Object]) -> Verdict:
    """Returns the permission to evict a pod. Raises TooManyRequests if its budget allows no disruption now."""
    status = status_of(pod)
    if is_ending(pod) or status.get("phase") == "Pending":
        return Verdict()
    matching = [budget for budget in budgets if matches(spec_of(budget).get("selector"), labels_of(pod))]
    if not matching:
        return Verdict()
    if len(matching) > 1:
        raise errors.InternalError(
            "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        )
    budget = matching[0]
    if not is_condition_true(pod, "Ready") and _can_evict_unready(budget):
        return Verdict()
    _check_budget(budget)
    return Verdict(budget)


def is_ending(pod: Object) -> bool:
    """Returns whether the pod has ended or is being deleted. Its eviction disrupts nothing."""
    return is_terminal(pod) or is_deleting(pod)


def record_disruption(budget: Object, pod_name: str, now: str) -> Object:
    """Returns the budget after the eviction. The disruption controller recalculates it when the pod is deleted."""
    _check_budget(budget)
    status = budget["status"]
    disrupted = {**(status.get("disruptedPods") or {}), pod_name: now}
    status = {**status, "disruptionsAllowed": status["disruptionsAllowed"] - 1, "disruptedPods": disrupted}
    if not status["disruptionsAllowed"]:
        exhausted = {"type": "DisruptionAllowed", "status": "False", "reason": "InsufficientPods", "message": ""}
        exhausted |= {"observedGeneration": status.get("observedGeneration", 0), "lastTransitionTime": now}
        status["conditions"] = with_condition(conditions_of(budget), exhausted)
    return {**budget, "status": status}


def _check_budget(budget: Object) -> None:
    status, name = status_of(budget), budget["metadata"]["name"]
    if status.get("observedGeneration", 0) < budget["metadata"].get("generation", 0):
        raise _build_refusal(
            "Cannot evict pod as it would violate the pod's disruption budget.",
            f"The disruption budget {name} is still being processed by the server.",
            retry_after_s=_PROCESSED_AFTER_S,
        )
    if status.get("disruptionsAllowed", 0) <= 0:
        have, need = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
        raise _build_refusal(
            "Cannot evict pod as it would violate the pod's disruption budget.",
            f"The disruption budget {name} needs {need} healthy pods and has {have} currently",
        )
    if len(status.get("disruptedPods") or {}) > _DISRUPTED_PODS_MAX:
        raise _build_refusal(
            "Cannot evict pod as it would violate the pod's disruption budget.",
            "DisruptedPods map too big - too many evictions not confirmed by PDB controller",
        )


def _build_refusal(message: str, cause: str, retry_after_s: int | None = None) -> errors.TooManyRequests:
    """Builds the error for an eviction that the budget does not allow.

    `retry_after_s` is None if the time is unknown. Client libraries repeat a request with Retry-After up to ten times
    before they return the error. `kubectl drain` could then not print the reason and would exceed its timeout.
    """
    return errors.TooManyRequests(
        message, details={"causes": [{"reason": "DisruptionBudget", "message": cause}]}, retry_after_s=retry_after_s
    )


def _can_evict_unready(budget: Object) -> bool:
    status = status_of(budget)
    if spec_of(budget).get("unhealthyPodEvictionPolicy") == "AlwaysAllow":
        return True
    return bool(status.get("desiredHealthy", 0) > 0 and status.get("currentHealthy", 0) >= status["desiredHealthy"])
