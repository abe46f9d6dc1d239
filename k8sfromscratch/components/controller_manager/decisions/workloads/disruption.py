"""PodDisruptionBudget controller: computes how many pods may be evicted now.

The apiserver decrements this number for each eviction that it allows
(`components.apiserver.verbs.decisions.disruption`).

                       expected pods                          required healthy pods
minAvailable: 3        the existing pods                      3
minAvailable: 30%      the replicas of their controllers      30 % of them, rounded up
maxUnavailable         the replicas of their controllers      all of them minus maxUnavailable; percentages round up
neither                none, so no eviction is allowed        none

After the apiserver allows an eviction, the pod counts as unavailable until it is deleted, for at most two minutes.
Source: pkg/controller/disruption.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.api.conditions import build_pod_condition, condition_of, conditions_of, with_condition
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, key_of, spec_of, status_of
from k8sfromscratch.api.registry import POD_DISRUPTION_BUDGETS, PODS
from k8sfromscratch.api.selectors.labels import format_go_selector
from k8sfromscratch.api.times import format_time, parse_time, seconds_until
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Emit, Plan, Step, Update, earliest

DELETION_TIMEOUT_S = 120.0
"""If the deletion of an evicted pod has not begun after this time, the pod counts as healthy again."""

_MESSAGE_LENGTH_MAX = 8192
"""The apiserver rejects a condition with more than 32 KiB, and a character has at most 4 bytes."""
_NO_PODS = {"currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0}


@record
class Scales:
    """The replicas of each top-level controller of the pods, by its uid, or the reason why they are unknown."""

    replicas: Mapping[str, int]
    problem: str = ""


def needs_scales(budget: Object) -> bool:
    spec = spec_of(budget)
    return "maxUnavailable" in spec or isinstance(spec.get("minAvailable"), str)


def plan(budget: Object | None, pods: Sequence[Object], scales: Scales, now: datetime) -> Plan:
    """Returns the status update and events for a budget. `pods` are the pods that its selector matches."""
    if budget is None:
        return NOTHING
    if scales.problem:
        reason = f"Failed to calculate the number of expected pods: {scales.problem}"
        event = Emit(budget, "Warning", "CalculateExpectedPodCountFailed", reason)
        # The counts still belong to the generation that was last computed.
        status = {**_NO_PODS, **status_of(budget), "disruptionsAllowed": 0}
        condition = _condition(status, "False", "SyncFailed", scales.problem[:_MESSAGE_LENGTH_MAX], now)
        return _build_plan(budget, status, condition, [event], None)
    events: list[Step] = []
    if not pods:
        events.append(Emit(budget, "Normal", "NoPods", "No matching pods found"))
    if needs_scales(budget) and any(controller_of(pod) is None for pod in pods):
        text = (
            f"Pods selected by this PodDisruptionBudget (selector: {format_go_selector(objects.selector(budget))}) were"
            " found to be unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may result"
            ' in undefined behavior. To account for these pods please set ".spec.minAvailable" field of the PDB to an'
            " integer value."
        )
        events.append(Emit(budget, "Warning", "UnmanagedPods", text))
    expected, desired = _required_pods(spec_of(budget), len(pods), sum(scales.replicas.values()))
    disrupted, recheck_in_s, not_deleted_events = _find_disrupted_pods(budget, pods, now)
    events += not_deleted_events
    healthy = sum(
        objects.is_pod_ready(pod) and not is_deleting(pod) and objects.name(pod) not in disrupted for pod in pods
    )
    allowed = max(healthy - desired, 0) if expected > 0 else 0
    status = {
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "expectedPods": expected,
        "disruptionsAllowed": allowed,
        "observedGeneration": budget["metadata"].get("generation", 0),
    }
    if disrupted:
        status["disruptedPods"] = disrupted
    condition = (
        _condition(status, "True", "SufficientPods", "", now)
        if allowed
        else _condition(status, "False", "InsufficientPods", "", now)
    )
    return _build_plan(budget, status, condition, events, recheck_in_s)


def plan_pod(pod: Object | None, budgets: Sequence[Object], now: datetime) -> Plan:
    """Warns if several `budgets` select the pod, and withdraws a DisruptionTarget after which no deletion has begun.

    A scheduler or controller that stops between its two requests leaves such a condition. A Job's `podFailurePolicy`
    would later mistake the pod's own failure for a disruption.
    """
    if pod is None:
        return NOTHING
    steps: list[Step] = []
    if len(budgets) > 1:
        names = f'"{objects.namespace(pod)}"/"{objects.name(pod)}"'
        first = min(map(objects.name, budgets))
        text = f'Pod {names} matches multiple PodDisruptionBudgets.  Chose "{first}" arbitrarily.'
        steps.append(Emit(pod, "Warning", "MultiplePodDisruptionBudgets", text))
    if (since := find_pending_disruption(pod)) is None:
        return Plan(tuple(steps))
    if (left_s := seconds_until(since, now) + DELETION_TIMEOUT_S) > 0:
        return Plan(tuple(steps), requeue_after_s=left_s)
    withdrawn = build_pod_condition(pod, "DisruptionTarget", "False", now)
    status = {**status_of(pod), "conditions": with_condition(conditions_of(pod), withdrawn)}
    return Plan((*steps, Update(PODS, objects.copy_with(pod, status=status), subresource="status")))


def find_pending_disruption(pod: Object) -> datetime | None:
    """Returns since when an active pod has the condition DisruptionTarget, or None. The kubelet needs no deletion."""
    condition = condition_of(pod, "DisruptionTarget")
    if condition is None or condition["status"] != "True" or not objects.is_pod_active(pod):
        return None
    if condition.get("reason") == "TerminationByKubelet":
        return None
    return parse_time(condition.get("lastTransitionTime") or objects.created_at(pod))


def _required_pods(spec: Mapping[str, Any], present: int, scale: int) -> tuple[int, int]:
    """Returns the numbers of expected pods and of required healthy pods."""
    if "maxUnavailable" in spec:
        return scale, max(scale - objects.resolve_percentage(spec["maxUnavailable"], scale, round_up=True), 0)
    if (min_available := spec.get("minAvailable")) is None:
        return 0, 0
    return (
        (present, min_available)
        if isinstance(min_available, int)
        else (scale, objects.resolve_percentage(min_available, scale, round_up=True))
    )


def _find_disrupted_pods(
    budget: Object, pods: Sequence[Object], now: datetime
) -> tuple[dict[str, str], float | None, list[Step]]:
    """Returns the evicted pods that still exist, the seconds until the next check, and events for pods whose deletion
    never began.
    """
    granted = status_of(budget).get("disruptedPods") or {}
    kept: dict[str, str] = {}
    recheck_in_s: float | None = None
    events: list[Step] = []
    for pod in pods:
        since = granted.get(objects.name(pod))
        if since is None or is_deleting(pod):
            continue
        left_s = seconds_until(parse_time(since) + timedelta(seconds=DELETION_TIMEOUT_S), now)
        if left_s > 0:
            kept[objects.name(pod)] = since
            recheck_in_s = earliest(recheck_in_s, left_s)
        else:
            text = f"Pod was expected by PDB {key_of(budget)} to be deleted but it wasn't"
            events.append(Emit(pod, "Warning", "NotDeleted", text))
    return kept, recheck_in_s, events


def _condition(status: Object, value: str, reason: str, message: str, now: datetime) -> Object:
    generation = status.get("observedGeneration")
    when = format_time(now)
    return {
        "type": "DisruptionAllowed",
        "status": value,
        "reason": reason,
        "message": message,
        **({"observedGeneration": generation} if generation else {}),
        "lastTransitionTime": when,
    }


def _build_plan(
    budget: Object, status: dict[str, Any], condition: Object, events: Sequence[Step], recheck_in_s: float | None
) -> Plan:
    present = status_of(budget)
    status["conditions"] = with_condition(present.get("conditions") or (), condition)
    if status == present:
        return Plan(requeue_after_s=recheck_in_s)
    write = Update(POD_DISRUPTION_BUDGETS, objects.copy_with(budget, status=status), subresource="status")
    return Plan((*events, write), requeue_after_s=recheck_in_s)
