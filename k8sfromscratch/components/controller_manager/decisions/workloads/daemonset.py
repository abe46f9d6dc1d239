"""DaemonSet controller: runs one pod on each matching node, and replaces pods when the template changes.

state of a node                          step
should have a pod but has none           create a pod; the scheduler binds it
its pod has ended                        delete the pod; after repeated failures with a delay (`daemon_backoff`)
has several pods                         keep the oldest; with maxSurge, an old and a new one until the new one is available
must not run the pod                     delete the pod
its pod has an old template              RollingUpdate: see `daemon_rollout`. OnDelete: keep it.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import DAEMON_SETS, PODS
from k8sfromscratch.api.selectors.labels import is_empty
from k8sfromscratch.api.times import seconds_until
from k8sfromscratch.components.controller_manager.decisions.adoption import claim
from k8sfromscratch.components.controller_manager.decisions.workloads import history as histories
from k8sfromscratch.components.controller_manager.decisions.workloads.daemon_backoff import Failure
from k8sfromscratch.components.controller_manager.decisions.workloads.daemon_nodes import (
    build_daemon_pod,
    node_name_of,
    should_run,
)
from k8sfromscratch.components.controller_manager.decisions.workloads.daemon_rollout import (
    Placement,
    allows_surge,
    plan_rollout,
)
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
    earliest,
)

BURST_REPLICAS = 250


def plan(
    daemon_set: Object | None,
    candidates: Sequence[Object],
    revisions: Sequence[Object],
    namesakes: Mapping[str, Object],
    nodes: Sequence[Object],
    failures: Mapping[str, Failure],
    now: datetime,
) -> Plan:
    """Returns the next steps for a DaemonSet.

    `candidates` are pods that it controls or that have no controller. For `revisions` and `namesakes`, see
    `history.build_history`. `failures` must include the failed pods, see `daemon_backoff.update_failures`.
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
    min_ready_s = spec_of(daemon_set).get("minReadySeconds", 0)
    is_available = partial(objects.is_pod_available, min_ready_s=min_ready_s, now=now)
    placements = _assign_pods_to_nodes(daemon_set, claims.mine, nodes, digest)
    delays_s = {node: left_s for node, last in failures.items() if (left_s := seconds_until(last.delete_at, now)) > 0}
    is_surging = allows_surge(daemon_set)
    # A terminating pod still uses its host ports. With maxSurge, the user has accepted two pods on a node.
    missing = [
        placement.node
        for placement in placements
        if placement.is_wanted
        and not (any(map(objects.is_pod_active, placement.pods)) if is_surging else placement.pods)
    ]
    to_delete = [
        pod
        for placement in placements
        for pod in _select_surplus(placement, is_surging, placement.node in delays_s, is_available)
    ]
    ended = [pod for pod in to_delete if is_terminal(pod)]
    if not to_delete and not missing:
        missing, to_delete = plan_rollout(daemon_set, placements, is_available)
    steps: list[Step] = [*claims.steps, *history.steps, *(_report_end(daemon_set, pod) for pod in ended)]
    if missing:
        steps.append(
            Together(tuple(_create_pod(daemon_set, node, digest) for node in missing[:BURST_REPLICAS]), slow_start=True)
        )
    if to_delete:
        steps.append(Together(tuple(_delete_pod(daemon_set, pod) for pod in to_delete[:BURST_REPLICAS])))
    in_use = set(map(_template_hash, claims.mine))
    unused = [revision for revision in history.others if histories.revision_hash(revision) not in in_use]
    steps += histories.delete_surplus(daemon_set, unused, counted=len(history.others))
    status = _build_status(daemon_set, placements, digest, is_available)

    def conclude(errors: tuple[str, ...]) -> tuple[Step, ...]:
        return () if status == status_of(daemon_set) else (_update_status(daemon_set, status),)

    waits = [
        wait_s
        for pod in claims.mine
        if (wait_s := objects.available_in_s(pod, min_ready_s, now)) is not None and wait_s > 0
    ]
    return Plan(tuple(steps), conclude, requeue_after_s=earliest(*delays_s.values(), *waits))


def _assign_pods_to_nodes(
    daemon_set: Object, pods: Sequence[Object], nodes: Sequence[Object], digest: str
) -> list[Placement]:
    """Returns the pods of each node, sorted by its name. Includes missing nodes that still have pods."""
    by_node: dict[str, list[Object]] = {}
    for pod in sorted(objects.sort_by_age(pods), key=lambda pod: not spec_of(pod).get("nodeName")):
        if not (is_terminal(pod) and is_deleting(pod)):
            by_node.setdefault(node_name_of(pod), []).append(pod)
    # The pod garbage collector deletes the pods that are bound to a missing node. Nothing can bind the others.
    verdicts = {name: (False, bool(spec_of(present[0]).get("nodeName"))) for name, present in by_node.items()}
    existing = {objects.name(node): should_run(daemon_set, node) for node in nodes}
    placements: list[Placement] = []
    for name, (is_wanted, may_stay) in sorted((verdicts | existing).items()):
        present = by_node.get(name, [])
        old = [pod for pod in present if not is_deleting(pod) and _template_hash(pod) != digest]
        new = [pod for pod in present if not is_deleting(pod) and _template_hash(pod) == digest]
        placements.append(Placement(name, name in existing, is_wanted, may_stay, present, old, new))
    return placements


def _select_surplus(
    placement: Placement, is_surging: bool, is_delayed: bool, is_available: Callable[[Object], bool]
) -> list[Object]:
    """Returns the pods of a node to delete regardless of a rollout's limits. If `is_delayed`, failed pods stay."""
    present = [pod for pod in placement.pods if not is_deleting(pod)]
    if not placement.may_stay:
        return present
    ended = [pod for pod in present if is_terminal(pod) and not (is_delayed and status_of(pod)["phase"] == "Failed")]
    if not is_surging:
        return ended + [pod for pod in present if not is_terminal(pod)][1:]
    old, new = ([pod for pod in group if not is_terminal(pod)] for group in (placement.old, placement.new))
    is_replaced = bool(old and new) and (is_available(new[0]) or not objects.is_pod_ready(old[0]))
    return ended + new[1:] + (old if is_replaced else old[1:])


def _template_hash(pod: Object) -> str:
    return labels_of(pod).get(histories.REVISION_HASH, "")


def _create_pod(daemon_set: Object, node: str, digest: str) -> Create:
    done = Emit(daemon_set, "Normal", "SuccessfulCreate", f"Created pod: {CREATED_NAME}")
    failed = Emit(daemon_set, "Warning", "FailedCreate", f"Error creating: {ERROR_TEXT}")
    return Create(PODS, partial(build_daemon_pod, daemon_set, node, digest), done, failed)


def _report_end(daemon_set: Object, pod: Object) -> Emit:
    subject = f"daemon pod {key_of(pod)} on node {node_name_of(pod)}"
    if status_of(pod).get("phase") == "Failed":
        return Emit(daemon_set, "Warning", "FailedDaemonPod", f"Found failed {subject}, will try to kill it")
    return Emit(daemon_set, "Normal", "SucceededDaemonPod", f"Found succeeded {subject}, will try to delete it")


def _delete_pod(daemon_set: Object, pod: Object) -> Delete:
    done = Emit(daemon_set, "Normal", "SuccessfulDelete", f"Deleted pod: {CREATED_NAME}")
    failed = Emit(daemon_set, "Warning", "FailedDelete", f"Error deleting: {ERROR_TEXT}")
    return Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done, failed=failed)


def _build_status(
    daemon_set: Object, placements: Sequence[Placement], digest: str, is_available: Callable[[Object], bool]
) -> dict[str, Any]:
    """Builds the status. The oldest pod stands for its node, so a node is updated only after its old pod is gone."""
    desired = [placement for placement in placements if placement.is_wanted]
    oldest = [placement.pods[0] for placement in desired if placement.pods]
    available = sum(map(is_available, oldest))
    status: dict[str, Any] = {
        "currentNumberScheduled": len(oldest),
        "numberMisscheduled": sum(each.exists and not each.is_wanted and bool(each.pods) for each in placements),
        "desiredNumberScheduled": len(desired),
        "numberReady": sum(map(objects.is_pod_ready, oldest)),
        "observedGeneration": daemon_set["metadata"].get("generation", 0),
    }
    optional = {
        "updatedNumberScheduled": sum(_template_hash(pod) == digest for pod in oldest),
        "numberAvailable": available,
        "numberUnavailable": len(desired) - available,
        "collisionCount": status_of(daemon_set).get("collisionCount"),
        "conditions": status_of(daemon_set).get("conditions"),
    }
    return status | {field: value for field, value in optional.items() if value}


def _update_status(daemon_set: Object, status: Mapping[str, Any]) -> Update:
    return Update(DAEMON_SETS, objects.copy_with(daemon_set, status=dict(status)), subresource="status")
