"""StatefulSet controller: maintains pods with stable names, creates them in order and updates them in reverse order.

    ordinal    0        1        2        3
               ready    ready    missing  missing    OrderedReady: create 2 now, and 3 when 2 is ready
                                                     Parallel: create 2 and 3 now
    scale to 2:                  delete 3, then 2
    new template, partition 1:   replace 3, 2, 1, each when the previous one is ready; 0 keeps the old template

Each pod has one of two revisions: `status.currentRevision` before its update, `status.updateRevision` after it. If a
pod below the partition disappears, it is created again with the current revision.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PODS, STATEFUL_SETS
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.adoption import claim
from k8sfromscratch.core.controllers.plan import ERROR_TEXT, NOTHING, Delete, Emit, Plan, Step, Update, earliest
from k8sfromscratch.core.controllers.workloads import history as histories
from k8sfromscratch.core.controllers.workloads.history import REVISION_HASH, History
from k8sfromscratch.core.controllers.workloads.stateful_identity import (
    assign_claims,
    create_claims,
    create_pod,
    first_ordinal,
    has_ending_claim,
    ordinal,
)

STEPS_MAX = 500
"""A plan for a Parallel StatefulSet ends after so many steps. The new pods cause the next plan."""


def plan(
    stateful_set: Object | None,
    candidates: Sequence[Object],
    claims: Mapping[str, Object],
    revisions: Sequence[Object],
    namesakes: Mapping[str, Object],
    now: datetime,
) -> Plan:
    """Returns the next steps for a StatefulSet.

    `candidates` are pods that it controls or that have no controller. `claims` are the PersistentVolumeClaims of its
    namespace, by name. For `revisions` and `namesakes`, see `history.build_history`.
    """
    if stateful_set is None or is_deleting(stateful_set):
        return NOTHING
    claimed = claim(
        STATEFUL_SETS, stateful_set, PODS, candidates, adoptable=lambda pod: ordinal(stateful_set, pod) is not None
    )
    history = histories.build_history(STATEFUL_SETS, stateful_set, revisions, namesakes, claimed.mine)
    if history.collided:
        collisions = status_of(stateful_set).get("collisionCount", 0) + 1
        return Plan((_update_status(stateful_set, {**status_of(stateful_set), "collisionCount": collisions}),))
    pods = {index: pod for pod in claimed.mine if (index := ordinal(stateful_set, pod)) is not None}
    update_name = objects.name(history.update)
    current = next(
        (
            revision
            for revision in history.others
            if objects.name(revision) == status_of(stateful_set).get("currentRevision")
        ),
        history.update,
    )
    steps = (
        *claimed.steps,
        *history.steps,
        *_assign_all_claims(stateful_set, pods, claims),
        *_next_steps(stateful_set, pods, claims, history, current, now),
    )
    in_use = {labels_of(pod).get(REVISION_HASH, "") for pod in pods.values()} | {objects.name(current)}
    unused = [revision for revision in history.others if objects.name(revision) not in in_use]
    cleanup = (
        () if any(not isinstance(step, Emit) for step in steps) else histories.delete_surplus(stateful_set, unused, ())
    )
    status = _build_status(stateful_set, pods, objects.name(current), update_name, now)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        return () if status == status_of(stateful_set) else (_update_status(stateful_set, status),)

    min_ready_s = spec_of(stateful_set).get("minReadySeconds", 0)
    waits = [
        left_s
        for pod in pods.values()
        if (left_s := objects.available_in_s(pod, min_ready_s, now)) is not None and left_s > 0
    ]
    return Plan((*steps, *cleanup), conclude, requeue_after_s=earliest(*waits))


def _assign_all_claims(stateful_set: Object, pods: Mapping[int, Object], claims: Mapping[str, Object]) -> list[Step]:
    spec = spec_of(stateful_set)
    if not spec.get("volumeClaimTemplates"):
        return []
    start = first_ordinal(stateful_set)
    wanted = range(start, start + spec.get("replicas", 1))
    return [
        step
        for index, pod in pods.items()
        for step in assign_claims(stateful_set, index, pod, claims, is_surplus=index not in wanted)
    ]


def _next_steps(
    stateful_set: Object,
    pods: Mapping[int, Object],
    claims: Mapping[str, Object],
    history: History,
    current: Object,
    now: datetime,
) -> list[Step]:
    """Returns the changes that are allowed now: for one pod with OrderedReady, for all pods with Parallel."""
    spec = spec_of(stateful_set)
    is_ordered = spec.get("podManagementPolicy", "OrderedReady") == "OrderedReady"
    start = first_ordinal(stateful_set)
    wanted = range(start, start + spec.get("replicas", 1))
    min_ready_s = spec.get("minReadySeconds", 0)
    steps: list[Step] = []
    for index in wanted:
        pod = pods.get(index)
        if pod is None:
            if not has_ending_claim(stateful_set, index, claims):
                steps += create_pod(
                    stateful_set, index, _select_revision(stateful_set, index, history, current), claims
                )
        elif is_terminal(pod):
            steps += [] if is_deleting(pod) else [_recreate_pod(stateful_set, pod)]
        elif not is_deleting(pod) and objects.is_pod_available(pod, min_ready_s, now):
            continue
        elif status_of(pod).get("phase") == "Pending" and not is_deleting(pod):
            steps += create_claims(stateful_set, index, claims)
        if is_ordered or len(steps) >= STEPS_MAX:
            return steps
    surplus = sorted((index for index in pods if index not in wanted), reverse=True)
    unhealthy = [index for index in surplus if not _is_healthy(pods[index])]
    for index in surplus:
        pod = pods[index]
        if is_ordered and not _is_healthy(pod) and index != unhealthy[-1]:
            return steps
        if not is_deleting(pod):
            steps.append(_delete_pod(stateful_set, pod))
        if is_ordered:
            return steps
    if steps or (spec.get("updateStrategy") or {}).get("type") == "OnDelete":
        return steps
    return _update_pods(stateful_set, pods, wanted, objects.name(history.update), now)


def _update_pods(
    stateful_set: Object, pods: Mapping[int, Object], wanted: range, update_name: str, now: datetime
) -> list[Step]:
    """Deletes pods of the old revision, from the last ordinal down to the partition, up to maxUnavailable at once."""
    spec = spec_of(stateful_set)
    rolling = (spec.get("updateStrategy") or {}).get("rollingUpdate") or {}
    budget = max(objects.resolve_percentage(rolling.get("maxUnavailable", 1), len(wanted), round_up=False), 1)
    steps: list[Step] = []
    for index in reversed(wanted[rolling.get("partition", 0) :]):
        if budget == 0:
            break
        pod = pods.get(index)
        updated = pod is not None and labels_of(pod).get(REVISION_HASH) == update_name
        if pod is not None and updated and objects.is_pod_available(pod, spec.get("minReadySeconds", 0), now):
            continue
        budget -= 1
        if pod is not None and not updated and not is_deleting(pod):
            steps.append(_delete_pod(stateful_set, pod))
    return steps


def _select_revision(stateful_set: Object, index: int, history: History, current: Object) -> Object:
    """Returns the revision for a new pod: the current one below the partition, otherwise the update revision."""
    rolling = (spec_of(stateful_set).get("updateStrategy") or {}).get("rollingUpdate") or {}
    return current if index < first_ordinal(stateful_set) + rolling.get("partition", 0) else history.update


def _is_healthy(pod: Object) -> bool:
    return objects.is_pod_ready(pod) and not is_deleting(pod)


def _delete_pod(stateful_set: Object, pod: Object) -> Delete:
    text = f"Pod {objects.name(pod)} in StatefulSet {objects.name(stateful_set)}"
    done = Emit(stateful_set, "Normal", "SuccessfulDelete", f"delete {text} successful")
    failed = Emit(stateful_set, "Warning", "FailedDelete", f"delete {text} failed error: {ERROR_TEXT}")
    return Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done, failed=failed)


def _recreate_pod(stateful_set: Object, pod: Object) -> Delete:
    text = f"StatefulSet {key_of(stateful_set)} is recreating failed Pod {objects.name(pod)}"
    done = Emit(stateful_set, "Warning", "RecreatingFailedPod", text)
    return Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done)


def _build_status(
    stateful_set: Object, pods: Mapping[int, Object], current_name: str, update_name: str, now: datetime
) -> dict[str, Any]:
    spec = spec_of(stateful_set)
    alive = [pod for pod in pods.values() if not is_terminal(pod)]
    settled = [pod for pod in alive if not is_deleting(pod)]
    ready = sum(objects.is_pod_ready(pod) for pod in alive)
    updated = sum(labels_of(pod).get(REVISION_HASH) == update_name for pod in settled)
    on_delete = (spec.get("updateStrategy") or {}).get("type") == "OnDelete"
    if updated == ready == len(alive) == spec.get("replicas", 1) and not on_delete:
        current_name = update_name
    counts = {
        "readyReplicas": ready,
        "currentReplicas": sum(labels_of(pod).get(REVISION_HASH) == current_name for pod in settled),
        "updatedReplicas": updated,
        "collisionCount": status_of(stateful_set).get("collisionCount", 0),
    }
    return {
        "observedGeneration": stateful_set["metadata"].get("generation", 0),
        "replicas": len(alive),
        "availableReplicas": sum(objects.is_pod_available(pod, spec.get("minReadySeconds", 0), now) for pod in alive),
        **{field: value for field, value in counts.items() if value},
        "currentRevision": current_name,
        "updateRevision": update_name,
    }


def _update_status(stateful_set: Object, status: Mapping[str, Any]) -> Update:
    return Update(STATEFUL_SETS, objects.copy_with(stateful_set, status=dict(status)), subresource="status")
