"""Deployment controller: manages one ReplicaSet per pod template, and moves the pods from the old ones to the new one.

The first matching line decides what a plan does. Each plan ends with a status update, and the next plan continues.

    the selector matches all pods         emit a warning
    the Deployment is being deleted       update the status
    paused, or `replicas` has changed     scale the existing ReplicaSets in proportion
    no ReplicaSet for the template        create it (Recreate: only after all old pods have ended)
    RollingUpdate                         scale the new set up within maxSurge, else scale the old ones down
    Recreate                              scale the old sets to 0, then the new one to `replicas`

`deployment_sizes` computes the sizes, `deployment_revisions` the history, and `deployment_status` the conditions.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.conditions import Condition, find_condition
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import DEPLOYMENTS, REPLICA_SETS
from k8sfromscratch.api.selectors.labels import is_empty
from k8sfromscratch.components.controller_manager.decisions.adoption import claim
from k8sfromscratch.components.controller_manager.decisions.workloads import deployment_status as statuses
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_revisions as revisions
from k8sfromscratch.core.deployments import deployment_sizes as sizing
from k8sfromscratch.core.plan import ERROR_TEXT, NOTHING, Create, Delete, Emit, Plan, Step, Together, Update


def plan(
    deployment: Object | None,
    candidates: Sequence[Object],
    namesake: Object | None,
    pods_of: Callable[[Object], Sequence[Object]],
    now: datetime,
) -> Plan:
    """Returns the next steps for a Deployment.

    `candidates` are ReplicaSets that it controls or that have no controller. `namesake` is an existing ReplicaSet with
    the name that the new one would get. `pods_of(replica_set)` returns a set's pods. It is called only for Recreate,
    which must wait until the old pods have ended.
    """
    if deployment is None:
        return NOTHING
    selector = spec_of(deployment).get("selector") or {}
    if is_empty(selector):
        return _warn_selects_all(deployment)
    claims = claim(DEPLOYMENTS, deployment, REPLICA_SETS, candidates)
    new, olds = revisions.split_new_and_old(deployment, claims.mine)
    conditions = statuses.pause_conditions(deployment, now)
    if is_deleting(deployment):
        return _build_plan(
            deployment, claims.steps, statuses.build_status(deployment, conditions, new, olds, now), None, now
        )

    limit = sizing.read_bounds(deployment)
    is_paused = bool(spec_of(deployment).get("paused"))
    if is_paused or sizing.is_scaling_event(deployment, claims.mine):
        steps = _resize_sets(deployment, new, olds, sizing.scaled_sizes(deployment, limit, new, olds), limit)
        if is_paused:
            steps += _delete_surplus_sets(deployment, olds)
        return _build_plan(
            deployment, (*claims.steps, *steps), statuses.build_status(deployment, conditions, new, olds, now), new, now
        )

    is_recreate = sizing.is_recreate(deployment)
    is_draining = is_recreate and (any(sizing.size(old) for old in olds) or _old_pods_run(new, olds, pods_of))
    if new is None and not is_draining:
        return _create_new_set(deployment, claims.steps, olds, namesake, conditions, now)
    sizes: sizing.Sizes
    if is_draining:
        sizes = {objects.uid(old): 0 for old in olds if sizing.size(old)}
    else:
        assert new is not None  # an earlier plan has created it
        sizes = _rolling_sizes(limit, new, olds, is_recreate)
    if new is not None and find_condition(conditions, "Progressing") is None:
        found = f'Found new replica set "{objects.name(new)}"'
        conditions = statuses.set_condition(
            conditions, "Progressing", "True", statuses.FOUND_NEW_REPLICA_SET, found, now
        )
    status = statuses.with_rollout_conditions(
        deployment, statuses.build_status(deployment, conditions, new, olds, now), new, olds, now
    )
    steps = _resize_sets(deployment, new, olds, sizes, limit)
    if not sizes and statuses.is_complete(deployment, status):
        steps += _delete_surplus_sets(deployment, olds)
    return _build_plan(deployment, (*claims.steps, *steps), status, new, now)


def _rolling_sizes(limit: sizing.Bounds, new: Object, olds: Sequence[Object], is_recreate: bool) -> sizing.Sizes:
    """Returns the sizes for one step: scales the new set up if possible, else the old sets down."""
    wanted = sizing.new_set_size(limit, sizing.size(new), sizing.surge_room(limit, [new, *olds]), recreate=is_recreate)
    if wanted != sizing.size(new):
        return {objects.uid(new): wanted}
    return {} if is_recreate else sizing.old_set_sizes(limit, new, olds)


def _old_pods_run(new: Object | None, olds: Sequence[Object], pods_of: Callable[[Object], Sequence[Object]]) -> bool:
    return any(not is_terminal(pod) for old in olds if old is not new for pod in pods_of(old))


def _warn_selects_all(deployment: Object) -> Plan:
    warning = Emit(
        deployment,
        "Warning",
        "SelectingAll",
        "This deployment is selecting all pods. A non-empty selector is required.",
    )
    generation = deployment["metadata"].get("generation", 0)
    if status_of(deployment).get("observedGeneration", 0) >= generation:
        return Plan((warning,))
    return Plan((warning, _update_status(deployment, {**status_of(deployment), "observedGeneration": generation})))


def _create_new_set(
    deployment: Object,
    before: tuple[Step, ...],
    olds: Sequence[Object],
    namesake: Object | None,
    conditions: list[Condition],
    now: datetime,
) -> Plan:
    """Creates the ReplicaSet for the current template.

    If another ReplicaSet already has the name, two templates have the same hash. Then the plan increases
    `collisionCount`, which changes the hash and the name.
    """
    limit = sizing.read_bounds(deployment)
    wanted = revisions.build_new_set(deployment, olds, limit)
    name = objects.name(wanted)
    if namesake is not None:
        collisions = status_of(deployment).get("collisionCount", 0) + 1
        return Plan((*before, _update_status(deployment, {**status_of(deployment), "collisionCount": collisions})))
    failed = Emit(
        deployment, "Warning", statuses.CREATE_ERROR, f'Failed to create new replica set "{name}": {ERROR_TEXT}'
    )
    done = Emit(
        deployment, "Normal", "ScalingReplicaSet", f"Scaled up replica set {name} from 0 to {sizing.size(wanted)}"
    )
    create = Create(REPLICA_SETS, wanted, done if sizing.size(wanted) else None, failed)
    revision = annotations_of(wanted)[revisions.REVISION]

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        if failures:
            text = f'Failed to create new replica set "{name}": {failures[0]}'
            noted = statuses.set_condition(conditions, "Progressing", "False", statuses.CREATE_ERROR, text, now)
        else:
            noted = statuses.set_condition(
                conditions, "Progressing", "True", statuses.NEW_REPLICA_SET, f'Created new replica set "{name}"', now
            )
        if statuses.deadline_s(deployment) is None:
            noted = conditions
        status = statuses.build_status(deployment, noted, None, olds, now)
        return _final_steps(deployment, status, None if failures else revision)

    return Plan((*before, create), conclude)


def _resize_sets(
    deployment: Object, new: Object | None, olds: Sequence[Object], sizes: sizing.Sizes, limit: sizing.Bounds
) -> tuple[Step, ...]:
    """Returns the updates that set the sizes, and that copy annotations and minReadySeconds to the new set."""
    steps: list[Step] = []
    for replica_set in [*olds, new] if new is not None else olds:
        annotations = (
            revisions.new_set_annotations(deployment, replica_set, olds)
            if replica_set is new
            else annotations_of(replica_set)
        )
        spec = spec_of(replica_set)
        if objects.uid(replica_set) in sizes:
            annotations = {**annotations, **sizing.size_annotations(limit)}
            spec = {**spec, "replicas": sizes[objects.uid(replica_set)]}
        if replica_set is new and spec.get("minReadySeconds", 0) != spec_of(deployment).get("minReadySeconds", 0):
            spec = {**spec, "minReadySeconds": spec_of(deployment).get("minReadySeconds", 0)}
        if spec == spec_of(replica_set) and annotations == annotations_of(replica_set):
            continue
        changed = objects.copy_with(replica_set, spec=spec)
        changed["metadata"]["annotations"] = annotations
        steps.append(Update(REPLICA_SETS, changed, done=_scaling_event(deployment, replica_set, sizing.size(changed))))
    return tuple(steps)


def _scaling_event(deployment: Object, replica_set: Object, after: int) -> Emit | None:
    before = sizing.size(replica_set)
    if before == after:
        return None
    direction = "up" if after > before else "down"
    return Emit(
        deployment,
        "Normal",
        "ScalingReplicaSet",
        f"Scaled {direction} replica set {objects.name(replica_set)} from {before} to {after}",
    )


def _delete_surplus_sets(deployment: Object, olds: Sequence[Object]) -> tuple[Step, ...]:
    surplus = revisions.surplus_sets(deployment, olds)
    if not surplus:
        return ()
    return (
        Together(
            tuple(Delete(REPLICA_SETS, objects.namespace(old), objects.name(old), objects.uid(old)) for old in surplus)
        ),
    )


def _build_plan(
    deployment: Object, steps: tuple[Step, ...], status: dict[str, Any], new: Object | None, now: datetime
) -> Plan:
    """Builds the plan from its steps and the status.

    The Deployment gets the revision annotation of its new ReplicaSet.
    """
    updated = next(
        (
            s.object
            for s in steps
            if isinstance(s, Update) and new is not None and objects.uid(s.object) == objects.uid(new)
        ),
        new,
    )
    revision = annotations_of(updated).get(revisions.REVISION) if updated is not None else None

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        return _final_steps(deployment, status, None if failures else revision)

    return Plan(steps, conclude, requeue_after_s=statuses.seconds_to_deadline(deployment, status, now))


def _final_steps(deployment: Object, status: Mapping[str, Any], revision: str | None) -> tuple[Step, ...]:
    """Updates the status and the revision annotation. Through the subresource, the annotation keeps the generation."""
    update = _update_status(deployment, status)
    if revision is not None:
        update.object["metadata"]["annotations"] = {**annotations_of(deployment), revisions.REVISION: revision}
    is_changed = status != status_of(deployment) or annotations_of(update.object) != annotations_of(deployment)
    return (update,) if is_changed else ()


def _update_status(deployment: Object, status: Mapping[str, Any]) -> Update:
    return Update(DEPLOYMENTS, objects.copy_with(deployment, status=dict(status)), subresource="status")
