"""Builds a Deployment's status: the counts, and the conditions Progressing, Available and ReplicaFailure.

The reason of Progressing works as a state machine. Each increase of updated, ready or available pods counts as progress
and sets `lastUpdateTime`. If there is no progress for `progressDeadlineSeconds`, the condition becomes False. After a
complete rollout, the deadline does not apply until the template changes again.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.api.conditions import Condition, condition_of, find_condition, with_condition, without_condition
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.times import format_time, parse_time, seconds_until
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_sizes as sizing

NO_DEADLINE_S = 2**31 - 1
"""The value of progressDeadlineSeconds that disables the deadline (MaxInt32)."""

NEW_REPLICA_SET = "NewReplicaSetCreated"
FOUND_NEW_REPLICA_SET = "FoundNewReplicaSet"
CREATE_ERROR = "ReplicaSetCreateError"
UPDATED = "ReplicaSetUpdated"
COMPLETE = "NewReplicaSetAvailable"
TIMED_OUT = "ProgressDeadlineExceeded"
PAUSED = "DeploymentPaused"
RESUMED = "DeploymentResumed"

_COUNTS = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas", "unavailableReplicas")


def deadline_s(deployment: Object) -> int | None:
    value = spec_of(deployment).get("progressDeadlineSeconds", 600)
    return None if value == NO_DEADLINE_S else value


def set_condition(
    conditions: Sequence[Condition], kind: str, status: str, reason: str, message: str, now: datetime
) -> list[Condition]:
    """Replaces the condition only if its status or reason differs, so that lastUpdateTime keeps the time of the last
    change.

    `with_condition` replaces it in any case.
    """
    present = find_condition(conditions, kind)
    if present is not None and present["status"] == status and present.get("reason") == reason:
        return list(conditions)
    return with_condition(conditions, new_condition(kind, status, reason, message, now))


def new_condition(kind: str, status: str, reason: str, message: str, now: datetime) -> Condition:
    moment = format_time(now)
    return {
        "type": kind,
        "status": status,
        "lastUpdateTime": moment,
        "lastTransitionTime": moment,
        "reason": reason,
        "message": message,
    }


def pause_conditions(deployment: Object, now: datetime) -> list[Condition]:
    """Returns the conditions, updated if the Deployment was paused or resumed.

    Keeps a Progressing condition that timed out.
    """
    conditions: list[Condition] = list(status_of(deployment).get("conditions") or ())
    progressing = find_condition(conditions, "Progressing")
    if deadline_s(deployment) is None or (progressing is not None and progressing.get("reason") == TIMED_OUT):
        return conditions
    was_paused = progressing is not None and progressing.get("reason") == PAUSED
    is_paused = bool(spec_of(deployment).get("paused"))
    if is_paused and not was_paused:
        return set_condition(conditions, "Progressing", "Unknown", PAUSED, "Deployment is paused", now)
    if was_paused and not is_paused:
        return set_condition(conditions, "Progressing", "Unknown", RESUMED, "Deployment is resumed", now)
    return conditions


def build_status(
    deployment: Object, conditions: Sequence[Condition], new: Object | None, olds: Sequence[Object], now: datetime
) -> dict[str, Any]:
    """Builds the status from the counts of the ReplicaSets, with an updated Available condition."""
    sets = [*olds, new] if new is not None else list(olds)
    replicas = sum(status_of(replica_set).get("replicas", 0) for replica_set in sets)
    available = sum(status_of(replica_set).get("availableReplicas", 0) for replica_set in sets)
    values = (
        replicas,
        status_of(new).get("replicas", 0) if new is not None else 0,
        sum(status_of(replica_set).get("readyReplicas", 0) for replica_set in sets),
        available,
        max(sizing.total_size(sets) - available, 0),
    )
    status: dict[str, Any] = {"observedGeneration": deployment["metadata"].get("generation", 0)}
    status |= {field: value for field, value in zip(_COUNTS, values, strict=True) if value}
    # The sum is unknown while a set has a status without this number, which older releases of upstream write.
    reported = [each for each in map(status_of, sets) if each.get("observedGeneration")]
    if all("terminatingReplicas" in each for each in reported):
        status["terminatingReplicas"] = sum(each["terminatingReplicas"] for each in reported)
    if collisions := status_of(deployment).get("collisionCount"):
        status["collisionCount"] = collisions
    if available >= sizing.read_bounds(deployment).min_available:
        conditions = set_condition(
            conditions, "Available", "True", "MinimumReplicasAvailable", "Deployment has minimum availability.", now
        )
    else:
        conditions = set_condition(
            conditions,
            "Available",
            "False",
            "MinimumReplicasUnavailable",
            "Deployment does not have minimum availability.",
            now,
        )
    if conditions:
        status["conditions"] = list(conditions)
    return status


def with_rollout_conditions(
    deployment: Object, status: dict[str, Any], new: Object | None, olds: Sequence[Object], now: datetime
) -> dict[str, Any]:
    """Adds the conditions Progressing and ReplicaFailure to the status that `build_status` returned."""
    conditions: list[Condition] = status.get("conditions", [])
    before = find_condition(conditions, "Progressing")
    limit_s = deadline_s(deployment)
    is_settled = (
        before is not None
        and before.get("reason") == COMPLETE
        and status.get("replicas", 0) == status.get("updatedReplicas", 0)
    )
    if limit_s is None:
        conditions = without_condition(conditions, "Progressing")
    elif not is_settled:
        subject = f'ReplicaSet "{objects.name(new)}"' if new is not None else f'Deployment "{objects.name(deployment)}"'
        if is_complete(deployment, status):
            conditions = set_condition(
                conditions, "Progressing", "True", COMPLETE, f"{subject} has successfully progressed.", now
            )
        elif _has_progressed(status_of(deployment), status):
            # Replaces an equal condition too, because the deadline counts from its lastUpdateTime.
            moved = new_condition("Progressing", "True", UPDATED, f"{subject} is progressing.", now)
            conditions = with_condition(conditions, moved)
        elif is_timed_out(before, limit_s, now):
            conditions = set_condition(
                conditions, "Progressing", "False", TIMED_OUT, f"{subject} has timed out progressing.", now
            )
    failures = [
        failure
        for replica_set in ([new] if new is not None else []) + list(olds)
        if (failure := condition_of(replica_set, "ReplicaFailure"))
    ]
    if failures:
        first = failures[0]
        conditions = set_condition(
            conditions, "ReplicaFailure", first["status"], first.get("reason", ""), first.get("message", ""), now
        )
    else:
        conditions = without_condition(conditions, "ReplicaFailure")
    return {**status, "conditions": conditions}


def is_complete(deployment: Object, status: dict[str, Any]) -> bool:
    """Returns whether all pods have the new template and are available, and no old pod is left."""
    wanted = spec_of(deployment).get("replicas", 1)
    counts_fit = all(status.get(field, 0) == wanted for field in ("updatedReplicas", "replicas", "availableReplicas"))
    return counts_fit and status.get("observedGeneration", 0) >= deployment["metadata"].get("generation", 0)


def _has_progressed(before: dict[str, Any], after: dict[str, Any]) -> bool:
    def old_pods(status: dict[str, Any]) -> int:
        return status.get("replicas", 0) - status.get("updatedReplicas", 0)

    has_grown = any(
        after.get(field, 0) > before.get(field, 0)
        for field in ("updatedReplicas", "readyReplicas", "availableReplicas")
    )
    return has_grown or old_pods(after) < old_pods(before)


def is_timed_out(progressing: Condition | None, limit_s: int, now: datetime) -> bool:
    if progressing is None or progressing.get("reason") == COMPLETE:
        return False
    return progressing.get("reason") == TIMED_OUT or deadline_at(progressing, limit_s) < now


def deadline_at(progressing: Condition, limit_s: int) -> datetime:
    return parse_time(progressing["lastUpdateTime"]) + timedelta(seconds=limit_s)


def seconds_to_deadline(deployment: Object, status: dict[str, Any], now: datetime) -> float | None:
    """Returns the seconds until the Deployment must be planned again because of its deadline, or None if no deadline
    applies.
    """
    limit_s = deadline_s(deployment)
    progressing = find_condition(status.get("conditions", ()), "Progressing")
    if (
        limit_s is None
        or progressing is None
        or progressing.get("reason") in (TIMED_OUT, COMPLETE, PAUSED)
        or is_complete(deployment, status)
    ):
        return None
    return max(seconds_until(deadline_at(progressing, limit_s), now) + 1, 1.0)
