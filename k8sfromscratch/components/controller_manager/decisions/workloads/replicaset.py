"""ReplicaSet and ReplicationController: keep `spec.replicas` active pods.

A plan adopts and releases pods, creates missing pods (with a slow start) or deletes surplus pods (`pod_ranking`), and
updates the status. The status counts the observed pods. The next plan counts the pods that this plan creates.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.conditions import find_condition, with_condition, without_condition
from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import PODS, REPLICA_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.api.times import format_time
from k8sfromscratch.components.controller_manager.decisions.adoption import claim
from k8sfromscratch.components.controller_manager.decisions.workloads.pod_ranking import select_pods_to_delete
from k8sfromscratch.components.controller_manager.decisions.workloads.replica_counts import ReplicaCounts
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import (
    CREATED_NAME,
    ERROR_TEXT,
    NOTHING,
    Create,
    Delete,
    Emit,
    Plan,
    Step,
    Together,
    Update,
    Write,
    earliest,
)

BURST_REPLICAS = 500
"""Maximum number of pods that one plan creates or deletes. Upstream uses the same value."""


def plan(
    replica_set: Object | None,
    candidates: Sequence[Object],
    related: Sequence[Object],
    now: datetime,
    *,
    resource: Resource = REPLICA_SETS,
) -> Plan:
    """Returns the next steps for a ReplicaSet.

    `candidates` are pods that it controls or that have no controller. `related` are the active pods of all ReplicaSets
    with the same controller, including this one. A ReplicaSet without a controller has none.
    """
    if replica_set is None:
        return NOTHING
    claims = claim(resource, replica_set, PODS, [pod for pod in candidates if objects.is_pod_active(pod)])
    active = claims.mine
    excess = len(active) - spec_of(replica_set).get("replicas", 1)
    changes: tuple[Step, ...] = ()
    if excess > 0 and not is_deleting(replica_set):
        changes = (Together(_delete_pods(replica_set, active, related, min(excess, BURST_REPLICAS), now)),)
    min_ready_s = spec_of(replica_set).get("minReadySeconds", 0)
    waits = [
        left_s for pod in active if (left_s := objects.available_in_s(pod, min_ready_s, now)) is not None and left_s > 0
    ]
    terminating = claim(resource, replica_set, PODS, filter(objects.is_pod_terminating, candidates)).mine
    counts = _count_pods(replica_set, active, len(terminating), now)
    return _build_plan(replica_set, counts, (*claims.steps, *changes), now, resource, requeue_after_s=earliest(*waits))


def plan_by_counts(
    replica_set: Object,
    counts: ReplicaCounts,
    orphans: Sequence[Object],
    now: datetime,
    *,
    resource: Resource = REPLICA_SETS,
) -> Plan | None:
    """Returns the same plan as `plan`, or None if pods must be deleted or adopted: `plan` must then read the pods."""
    selector = objects.selector(replica_set)
    if counts.active > spec_of(replica_set).get("replicas", 1) or any(
        matches(selector, labels_of(pod)) for pod in orphans
    ):
        return None
    return _build_plan(replica_set, counts, (), now, resource)


def _build_plan(
    replica_set: Object,
    counts: ReplicaCounts,
    steps: tuple[Step, ...],
    now: datetime,
    resource: Resource,
    requeue_after_s: float | None = None,
) -> Plan:
    """Builds the plan: `steps`, the creation of missing pods, and the status."""
    missing = spec_of(replica_set).get("replicas", 1) - counts.active
    if missing > 0 and not is_deleting(replica_set):
        steps = (*steps, Together(_create_pods(resource, replica_set, min(missing, BURST_REPLICAS)), slow_start=True))

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        status = build_status(replica_set, counts, missing, failures, now)
        if status == status_of(replica_set):
            return ()
        return (Update(resource, objects.copy_with(replica_set, status=status), subresource="status"),)

    return Plan(steps, conclude, requeue_after_s)


def _count_pods(replica_set: Object, active: Sequence[Object], terminating: int, now: datetime) -> ReplicaCounts:
    spec = spec_of(replica_set)
    selector = {"matchLabels": labels_of(spec.get("template") or {})}
    return ReplicaCounts(
        active=len(active),
        fully_labeled=sum(matches(selector, labels_of(pod)) for pod in active),
        ready=sum(objects.is_pod_ready(pod) for pod in active),
        available=sum(objects.is_pod_available(pod, spec.get("minReadySeconds", 0), now) for pod in active),
        terminating=terminating,
    )


def _create_pods(resource: Resource, replica_set: Object, count: int) -> tuple[Write, ...]:
    pod = objects.pod_from_template(spec_of(replica_set).get("template") or {}, resource, replica_set)
    done = Emit(replica_set, "Normal", "SuccessfulCreate", f"Created pod: {CREATED_NAME}")
    failed = Emit(replica_set, "Warning", "FailedCreate", f"Error creating: {ERROR_TEXT}")
    return tuple(Create(PODS, pod, done, failed) for _ in range(count))


def _delete_pods(
    replica_set: Object, active: Sequence[Object], related: Sequence[Object], count: int, now: datetime
) -> tuple[Write, ...]:
    done = Emit(replica_set, "Normal", "SuccessfulDelete", f"Deleted pod: {CREATED_NAME}")
    failed = Emit(replica_set, "Warning", "FailedDelete", f"Error deleting: {ERROR_TEXT}")
    return tuple(
        Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done, failed=failed)
        for pod in select_pods_to_delete(active, related, count, now)
    )


def build_status(
    replica_set: Object, counts: ReplicaCounts, missing: int, failures: Sequence[str], now: datetime
) -> dict[str, Any]:
    """Builds the ReplicaSetStatus. Optional counters that are zero are omitted, except for `terminatingReplicas`."""
    counters = {
        "fullyLabeledReplicas": counts.fully_labeled,
        "readyReplicas": counts.ready,
        "availableReplicas": counts.available,
    }
    status: dict[str, Any] = {"replicas": counts.active, **{field: count for field, count in counters.items() if count}}
    status["observedGeneration"] = replica_set["metadata"].get("generation", 0)
    if replica_set["kind"] == REPLICA_SETS.kind:
        status["terminatingReplicas"] = counts.terminating
    conditions = status_of(replica_set).get("conditions") or ()
    reason = "FailedCreate" if missing > 0 else "FailedDelete"
    present = find_condition(conditions, "ReplicaFailure")
    if not (failures and missing):
        conditions = without_condition(conditions, "ReplicaFailure")
    elif present is None or present.get("reason") != reason:
        # Keeps the first message. It contains the name of a pod, so it differs after each attempt, and each status
        # update triggers another plan.
        failure = {
            "type": "ReplicaFailure",
            "status": "True",
            "reason": reason,
            "message": failures[0],
            "lastTransitionTime": format_time(now),
        }
        conditions = with_condition(conditions, failure)
    if conditions:
        status["conditions"] = list(conditions)
    return status
