"""StatefulSet controller: maintains pods with stable names, creates them in order and updates them in reverse order.

    ordinal    0        1        2        3
               ready    ready    missing  missing    OrderedReady: create 2 now, and 3 when 2 is ready
                                                     Parallel: create 2 and 3 now
    scale to 2:                  delete 3, then 2
    new template, partition 1:   replace 3, 2, 1, each when the previous one is ready; 0 keeps the old template

Each pod has one of two revisions: `status.currentRevision` before its update, `status.updateRevision` after it. If a
pod below the partition disappears, it is created again with the current revision.

Two rules are new in 1.37. A Parallel set replaces all unavailable pods of an old revision at once (KEP-961, pull request
137666 of Kubernetes). With OnDelete, too, an update completes when all pods have the new revision (pull request 136833).
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PODS, STATEFUL_SETS
from k8sfromscratch.components.controller_manager.decisions.adoption import claim
from k8sfromscratch.components.controller_manager.decisions.workloads import history as histories
from k8sfromscratch.components.controller_manager.decisions.workloads.history import REVISION_HASH, History
from k8sfromscratch.components.controller_manager.decisions.workloads.stateful_identity import (
    assign_claims,
    build_pod_events,
    create_claims,
    create_pod,
    first_ordinal,
    ordinal,
    restore_labels,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, Emit, Plan, Step, Update, earliest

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
    if stateful_set is None:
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
    steps: tuple[Step, ...] = ()
    if not is_deleting(stateful_set):
        steps = (
            *claimed.steps,
            *history.steps,
            *_repair_pods(stateful_set, pods, claims, now),
            *_next_steps(stateful_set, pods, claims, history, current, now),
        )
        in_use = {*map(_revision_name, pods.values()), objects.name(current)}
        unused = [revision for revision in history.others if objects.name(revision) not in in_use]
        if all(isinstance(step, Emit) for step in steps):
            steps += histories.delete_surplus(stateful_set, unused, counted=len(unused))
    status = _build_status(stateful_set, pods, objects.name(current), update_name, now)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        return () if status == status_of(stateful_set) else (_update_status(stateful_set, status),)

    min_ready_s = spec_of(stateful_set).get("minReadySeconds", 0)
    waits = [
        left_s
        for pod in pods.values()
        if (left_s := objects.available_in_s(pod, min_ready_s, now)) is not None and left_s > 0
    ]
    return Plan(steps, conclude, requeue_after_s=earliest(*waits))


def _list_ordinals(stateful_set: Object) -> range:
    start = first_ordinal(stateful_set)
    return range(start, start + spec_of(stateful_set).get("replicas", 1))


def _is_available(stateful_set: Object, pod: Object, now: datetime) -> bool:
    return not is_deleting(pod) and objects.is_pod_available(pod, spec_of(stateful_set).get("minReadySeconds", 0), now)


def _repair_pods(
    stateful_set: Object, pods: Mapping[int, Object], claims: Mapping[str, Object], now: datetime
) -> list[Step]:
    """Restores the labels of the wanted pods, and the owners of their claims. An ordered set does so only for
    the pods before the first unavailable one.
    """
    spec = spec_of(stateful_set)
    wanted, has_claims = _list_ordinals(stateful_set), bool(spec.get("volumeClaimTemplates"))
    is_parallel = spec.get("podManagementPolicy") == "Parallel"
    end = wanted.stop if is_parallel else wanted.start
    while end in pods and _is_available(stateful_set, pods[end], now):
        end += 1
    steps: list[Step] = []
    for index, pod in pods.items():
        if index in wanted and index < end:
            steps += restore_labels(stateful_set, index, pod) if objects.is_pod_active(pod) else []
            steps += assign_claims(stateful_set, index, pod, claims, is_surplus=False) if has_claims else []
    return steps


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
    wanted = _list_ordinals(stateful_set)
    is_available = partial(_is_available, stateful_set, now=now)
    steps: list[Step] = []
    first_updated = wanted.start + _count_outdated(stateful_set, pods, objects.name(current))
    for index in wanted:
        pod = pods.get(index)
        if pod is None:
            steps += create_pod(stateful_set, index, current if index < first_updated else history.update, claims)
        elif is_terminal(pod):
            steps += [] if is_deleting(pod) else [_delete_pod(stateful_set, pod)]
        elif is_available(pod):
            continue
        elif status_of(pod).get("phase") == "Pending" and not is_deleting(pod):
            steps += create_claims(stateful_set, index, claims)
        if is_ordered or len(steps) >= STEPS_MAX:
            return steps
    surplus = sorted((index for index in pods if index not in wanted), reverse=True)
    for index in surplus:
        steps += assign_claims(stateful_set, index, pods[index], claims, is_surplus=True)
    if surplus and is_ordered:
        # An unavailable pod is deleted only if all pods before it are available.
        last = pods[surplus[0]]
        is_due = is_available(last) or all(is_available(pods[index]) for index in surplus[1:])
        return steps + ([_delete_pod(stateful_set, last)] if is_due and not is_deleting(last) else [])
    steps += [_delete_pod(stateful_set, pods[index]) for index in surplus if not is_deleting(pods[index])]
    has_writes = not all(isinstance(step, Emit) for step in steps)
    if has_writes or (spec.get("updateStrategy") or {}).get("type") == "OnDelete":
        return steps
    return steps + _update_pods(stateful_set, pods, objects.name(history.update), is_available)


def _update_pods(
    stateful_set: Object, pods: Mapping[int, Object], update_name: str, is_available: Callable[[Object], bool]
) -> list[Step]:
    """Deletes pods of an old revision, from the last ordinal down to the partition.

    Deletes those that are unavailable, and available ones until maxUnavailable pods of the whole set are unavailable.
    """
    wanted = _list_ordinals(stateful_set)
    rolling = (spec_of(stateful_set).get("updateStrategy") or {}).get("rollingUpdate") or {}
    limit = max(objects.resolve_percentage(rolling.get("maxUnavailable", 1), len(wanted), round_up=False), 1)
    available = {index for index, pod in pods.items() if index in wanted and is_available(pod)}
    outdated = [
        index
        for index in reversed(wanted[rolling.get("partition", 0) :])
        if index in pods and not is_deleting(pods[index]) and _revision_name(pods[index]) != update_name
    ]
    room = max(limit - (len(wanted) - len(available)), 0)
    broken = [index for index in outdated if index not in available]
    healthy = [index for index in outdated if index in available]
    return [_delete_pod(stateful_set, pods[index]) for index in broken + healthy[:room]]


def _count_outdated(stateful_set: Object, pods: Mapping[int, Object], current_name: str) -> int:
    """Returns how many of the first ordinals get the current revision if their pod is missing.

    This is the partition. If an ordered set has no `rollingUpdate`, it is the part that the update has not reached yet.
    """
    spec = spec_of(stateful_set)
    strategy = spec.get("updateStrategy") or {}
    if (
        "rollingUpdate" in strategy
        or strategy.get("type") == "OnDelete"
        or spec.get("podManagementPolicy") == "Parallel"
    ):
        return (strategy.get("rollingUpdate") or {}).get("partition", 0)
    wanted = _list_ordinals(stateful_set)
    return sum(index in wanted and _revision_name(pod) == current_name for index, pod in pods.items())


def _revision_name(pod: Object) -> str:
    return labels_of(pod).get(REVISION_HASH, "")


def _delete_pod(stateful_set: Object, pod: Object) -> Delete:
    done, failed = build_pod_events(stateful_set, "Delete", objects.name(pod))
    return Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done, failed=failed)


def _build_status(
    stateful_set: Object, pods: Mapping[int, Object], current_name: str, update_name: str, now: datetime
) -> dict[str, Any]:
    spec, before = spec_of(stateful_set), status_of(stateful_set)
    ready = [pod for pod in pods.values() if objects.is_pod_ready(pod) and status_of(pod).get("phase") == "Running"]
    revisions = Counter(_revision_name(pod) for pod in pods.values() if not is_deleting(pod))
    if revisions[update_name] == len(ready) == len(pods) == spec.get("replicas", 1):
        current_name = update_name
    optional = {
        "readyReplicas": len(ready),
        "currentReplicas": revisions[current_name],
        "updatedReplicas": revisions[update_name],
        "conditions": before.get("conditions"),
    }
    return {
        "observedGeneration": stateful_set["metadata"].get("generation", 0),
        "replicas": len(pods),
        "availableReplicas": sum(objects.is_pod_available(pod, spec.get("minReadySeconds", 0), now) for pod in ready),
        **{field: value for field, value in optional.items() if value},
        "currentRevision": current_name,
        "updateRevision": update_name,
        "collisionCount": before.get("collisionCount", 0),
    }


def _update_status(stateful_set: Object, status: Mapping[str, Any]) -> Update:
    return Update(STATEFUL_SETS, objects.copy_with(stateful_set, status=dict(status)), subresource="status")
