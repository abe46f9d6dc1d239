"""DaemonSet controller: runs one pod on each matching node, and replaces pods when the template changes.

state of a node                          step
should have a pod but has none           create a pod; the scheduler binds it
its pod has finished (Failed)            delete the pod, but at most once in 10 s
has several pods                         keep the oldest pod of the current template
must not run the pod                     delete the pod
its pod has an old template              RollingUpdate: replace it while at most maxUnavailable nodes lack a ready pod.
                                         With maxSurge: create the new pod first, delete the old one when it is ready.
                                         OnDelete: keep it.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import DAEMON_SETS, PODS
from k8sfromscratch.api.selectors.labels import is_empty
from k8sfromscratch.api.times import parse_optional_time, seconds_until
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.adoption import claim
from k8sfromscratch.core.controllers.plan import (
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
    earliest,
)
from k8sfromscratch.core.controllers.workloads import history as histories
from k8sfromscratch.core.controllers.workloads.daemon_nodes import build_daemon_pod, node_name_of, should_run

BURST_REPLICAS = 250
FAILED_POD_PAUSE_S = 10.0
"""Minimum age of a failed pod before it is replaced, so that a pod that always fails is not replaced in a fast loop."""


@record
class Placement:
    """The DaemonSet's pods on one node."""

    node: str
    wanted: bool
    pods: list[Object]
    """At most one pod of an old template, then at most one of the current template. Terminating pods are not included.
    """
    occupied: bool
    """True if the node has any pod of the DaemonSet, even a terminating one. Such a pod still uses its host ports."""


def plan(
    daemon_set: Object | None,
    candidates: Sequence[Object],
    revisions: Sequence[Object],
    namesakes: Mapping[str, Object],
    nodes: Sequence[Object],
    now: datetime,
) -> Plan:
    """Returns the next steps for a DaemonSet.

    `candidates` are pods that it controls or that have no controller. For `revisions` and `namesakes`, see
    `history.build_history`.
    """
    if daemon_set is None:
        return NOTHING
    selector = spec_of(daemon_set).get("selector") or {}
    if is_empty(selector):
        return Plan(
            (
                Emit(
                    daemon_set,
                    "Warning",
                    "SelectingAll",
                    "This daemon set is selecting all pods. A non-empty selector is required.",
                ),
            )
        )
    if is_deleting(daemon_set):
        return NOTHING
    claims = claim(DAEMON_SETS, daemon_set, PODS, candidates)
    history = histories.build_history(DAEMON_SETS, daemon_set, revisions, namesakes, claims.mine)
    if history.collided:
        collisions = status_of(daemon_set).get("collisionCount", 0) + 1
        return Plan((_update_status(daemon_set, {**status_of(daemon_set), "collisionCount": collisions}),))
    digest = histories.revision_hash(history.update)
    placements, to_delete, retry_in_s = _assign_pods_to_nodes(daemon_set, claims.mine, nodes, digest, now)
    missing = [placement.node for placement in placements if placement.wanted and not placement.occupied]
    if not to_delete and not missing:
        missing, to_delete = _plan_rollout(daemon_set, placements, digest, now)
    steps: list[Step] = [*claims.steps, *history.steps]
    if missing:
        steps.append(
            Together(tuple(_create_pod(daemon_set, node, digest) for node in missing[:BURST_REPLICAS]), slow_start=True)
        )
    if to_delete:
        steps.append(Together(tuple(_delete_pod(daemon_set, pod) for pod in to_delete[:BURST_REPLICAS])))
    steps += histories.delete_surplus(
        daemon_set, history.others, {labels_of(pod).get(histories.REVISION_HASH, "") for pod in claims.mine}
    )
    status = _build_status(daemon_set, placements, digest, now)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        return () if status == status_of(daemon_set) else (_update_status(daemon_set, status),)

    min_ready_s = spec_of(daemon_set).get("minReadySeconds", 0)
    waits = [
        left_s
        for pod in claims.mine
        if (left_s := objects.available_in_s(pod, min_ready_s, now)) is not None and left_s > 0
    ]
    return Plan(tuple(steps), conclude, requeue_after_s=earliest(retry_in_s, *waits))


def _assign_pods_to_nodes(
    daemon_set: Object, pods: Sequence[Object], nodes: Sequence[Object], digest: str, now: datetime
) -> tuple[list[Placement], list[Object], float | None]:
    """Returns each node's pods, the pods to delete independently of a rollout, and the seconds until the next failed
    pod may be replaced.
    """
    by_node: dict[str, list[Object]] = {}
    for pod in objects.sort_by_age(pods):
        by_node.setdefault(node_name_of(pod), []).append(pod)
    placements: list[Placement] = []
    to_delete: list[Object] = []
    retry_in_s: float | None = None
    for node in sorted(nodes, key=objects.name):
        wanted, may_stay = should_run(daemon_set, node)
        node_pods = by_node.pop(objects.name(node), [])
        present = [pod for pod in node_pods if not is_deleting(pod)]
        if not may_stay:
            to_delete += present
            placements.append(Placement(objects.name(node), False, [], bool(node_pods)))
            continue
        alive = []
        for pod in present:
            if not is_terminal(pod):
                alive.append(pod)
                continue
            left_s = seconds_until(
                (parse_optional_time(objects.created_at(pod)) or now) + timedelta(seconds=FAILED_POD_PAUSE_S), now
            )
            if left_s <= 0:
                to_delete.append(pod)
            else:
                retry_in_s = earliest(retry_in_s, left_s)
                alive.append(pod)  # keeps its node occupied until then
        current = [pod for pod in alive if _template_hash(pod) == digest]
        old = [pod for pod in alive if _template_hash(pod) != digest]
        to_delete += current[1:] + old[1:]
        placements.append(Placement(objects.name(node), wanted, [*old[:1], *current[:1]], bool(node_pods)))
    # The node of these pods no longer exists, so nothing can bind them. The pod garbage collector deletes those that
    # are already bound.
    to_delete += [
        pod
        for orphans in by_node.values()
        for pod in orphans
        if not spec_of(pod).get("nodeName") and not is_deleting(pod)
    ]
    return placements, to_delete, retry_in_s


def _plan_rollout(
    daemon_set: Object, placements: Sequence[Placement], digest: str, now: datetime
) -> tuple[list[str], list[Object]]:
    """Returns the next step of a rollout: names of nodes that get an additional pod, and pods to delete."""
    strategy = spec_of(daemon_set).get("updateStrategy") or {}
    if strategy.get("type") == "OnDelete":
        return [], []
    rolling = strategy.get("rollingUpdate") or {}
    wanted = sum(placement.wanted for placement in placements)
    surge = objects.resolve_percentage(rolling.get("maxSurge", 0), wanted, round_up=True)
    unavailable = objects.resolve_percentage(rolling.get("maxUnavailable", 1), wanted, round_up=True)
    if not surge and not unavailable:
        unavailable = 1

    def ready(pod: Object) -> bool:
        return objects.is_pod_available(pod, spec_of(daemon_set).get("minReadySeconds", 0), now)

    broken_old: list[Object] = []
    good_old: list[Object] = []
    replaced: list[Object] = []
    surging = unavailable_nodes = 0
    for placement in placements:
        old = [pod for pod in placement.pods if _template_hash(pod) != digest]
        new = [pod for pod in placement.pods if _template_hash(pod) == digest]
        unavailable_nodes += placement.wanted and not any(ready(pod) for pod in placement.pods)
        if not old:
            continue
        if new:
            surging += 1
            replaced += old if ready(new[0]) or not ready(old[0]) else []
        else:
            (good_old if ready(old[0]) else broken_old).append(old[0])
    if surge:
        # A pod that is not ready can be replaced at once: its replacement does not reduce availability.
        surge_left = max(surge - surging, 0)
        return [node_name_of(pod) for pod in broken_old] + [node_name_of(pod) for pod in good_old][
            :surge_left
        ], replaced
    return [], replaced + broken_old + good_old[: max(unavailable - unavailable_nodes, 0)]


def _template_hash(pod: Object) -> str:
    return labels_of(pod).get(histories.REVISION_HASH, "")


def _create_pod(daemon_set: Object, node: str, digest: str) -> Create:
    done = Emit(daemon_set, "Normal", "SuccessfulCreate", f"Created pod: {CREATED_NAME}")
    failed = Emit(daemon_set, "Warning", "FailedCreate", f"Error creating: {ERROR_TEXT}")
    return Create(PODS, partial(build_daemon_pod, daemon_set, node, digest), done, failed)


def _delete_pod(daemon_set: Object, pod: Object) -> Delete:
    if status_of(pod).get("phase") == "Failed":
        text = f"Found failed daemon pod {key_of(pod)} on node {node_name_of(pod)}, will try to kill it"
        done = Emit(daemon_set, "Warning", "FailedDaemonPod", text)
    else:
        done = Emit(daemon_set, "Normal", "SuccessfulDelete", f"Deleted pod: {CREATED_NAME}")
    failed = Emit(daemon_set, "Warning", "FailedDelete", f"Error deleting: {ERROR_TEXT}")
    return Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done, failed=failed)


def _build_status(daemon_set: Object, placements: Sequence[Placement], digest: str, now: datetime) -> dict[str, Any]:
    min_ready_s = spec_of(daemon_set).get("minReadySeconds", 0)
    desired = [placement for placement in placements if placement.wanted]
    newest = [placement.pods[-1] for placement in desired if placement.pods]
    available = sum(
        any(objects.is_pod_available(pod, min_ready_s, now) for pod in placement.pods) for placement in desired
    )
    status: dict[str, Any] = {
        "currentNumberScheduled": len(newest),
        "numberMisscheduled": sum(not placement.wanted and bool(placement.pods) for placement in placements),
        "desiredNumberScheduled": len(desired),
        "numberReady": sum(any(objects.is_pod_ready(pod) for pod in placement.pods) for placement in desired),
        "observedGeneration": daemon_set["metadata"].get("generation", 0),
    }
    optional = {
        "updatedNumberScheduled": sum(_template_hash(pod) == digest for pod in newest),
        "numberAvailable": available,
        "numberUnavailable": len(desired) - available,
        "collisionCount": status_of(daemon_set).get("collisionCount"),
    }
    return status | {field: value for field, value in optional.items() if value}


def _update_status(daemon_set: Object, status: Mapping[str, Any]) -> Update:
    return Update(DAEMON_SETS, objects.copy_with(daemon_set, status=dict(status)), subresource="status")
