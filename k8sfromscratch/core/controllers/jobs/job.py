"""Job controller: creates pods until enough of them have succeeded or too many have failed.

    running ──enough pods succeeded──────> SuccessCriteriaMet ──all pods counted──> Complete
       │────limit, policy or deadline────> FailureTarget      ──all pods counted──> Failed
       └────suspend──> pods deleted, Suspended=True; after a resume the Job and its deadline start again

The first condition of a pair records the decision, the second the end of the Job. Between them, the controller deletes
and counts the pods that still run. It does not count pods that it deletes because the Job is suspended or its
parallelism was reduced, since these pods did not fail.

`job_policies` decides what the failure of a pod means, and `job_pods` counts the pods.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from itertools import islice
from typing import Any

from k8sfromscratch.api.conditions import Condition, find_condition, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import JOBS, PODS
from k8sfromscratch.api.times import format_time, parse_optional_time, seconds_until
from k8sfromscratch.core import objects
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.controllers.adoption import claim
from k8sfromscratch.core.controllers.jobs import job_pods, job_policies
from k8sfromscratch.core.controllers.jobs.job_pods import Tally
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

PARALLELISM_MAX = 500
BACKOFF_FIRST_S = 10.0
BACKOFF_MAX_S = 600.0
"""After each consecutive failure, the delay before the next pods doubles, from 10 s up to 10 minutes."""


def plan(job: Object | None, candidates: Sequence[Object], strays: Sequence[Object], now: datetime) -> Plan:
    """Returns the next steps for a Job.

    `candidates` are pods that the Job controls or that have no controller. `strays` are pods with the Job's name that
    the Job does not control. No controller counts the result of a stray, so the plan removes its finalizer, unless the
    Job adopts it.
    """
    if job is None:
        return Plan(_remove_finalizers(strays))
    if not _is_managed_here(job):
        return NOTHING
    if is_deleting(job) or _is_finished(job):
        return Plan(_remove_finalizers([*(pod for pod in candidates if objects.is_controlled_by(pod, job)), *strays]))
    claims = claim(JOBS, job, PODS, candidates, finalizer=job_pods.FINALIZER)
    if claims.steps:
        # These patches change the pods' resourceVersions, so the next plan continues.
        return Plan(claims.steps)
    pods = claims.mine
    progress = _measure(job, pods)
    tally = progress.tally
    spec = spec_of(job)
    running = [pod for pod in pods if job_pods.finished_as(pod) is None]
    active = [pod for pod in running if not is_deleting(pod)]
    conditions, event = _update_conditions(job, progress, pods, len(running), now)
    verdict = find_condition(conditions, "FailureTarget") or find_condition(conditions, "SuccessCriteriaMet")
    suspended = bool(spec.get("suspend"))
    steps: list[Step] = [*_remove_finalizers(strays), *([event] if event is not None else [])]
    wait_s: float | None = None
    to_delete: Sequence[Object] = ()
    if verdict is not None or suspended:
        to_delete = active
    else:
        wanted = _wanted_active(job, progress, len(active))
        to_delete = objects.sort_by_age(active)[wanted:] if len(active) > wanted else ()
        # With the replacement policy Failed, a pod that still ends has no successor yet.
        present = running if spec.get("podReplacementPolicy") == "Failed" else active
        if len(present) < wanted:
            count = min(wanted - len(present), PARALLELISM_MAX)
            creations, wait_s = _create_pods(job, progress, pods, present, count, now)
            steps += [Together(creations, slow_start=True)] if creations else []
    if to_delete:
        # The Job has not failed, so these pods must not count as failures. Without their finalizer, nothing counts
        # them.
        steps += [] if verdict is not None else _remove_finalizers(to_delete)
        steps.append(Together(tuple(_delete_pod(job, pod) for pod in to_delete)))
    if tally.releases:
        steps.append(Together(tally.releases))
    status = _build_status(job, progress, pods, active, conditions, now)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        return () if status == status_of(job) else (_update_status(job, status),)

    deadline_in_s = _deadline_in_s(job, now) if verdict is None else None
    return Plan(tuple(steps), conclude, requeue_after_s=earliest(wait_s, deadline_in_s))


def _remove_finalizers(pods: Sequence[Object]) -> tuple[Step, ...]:
    """Removes the finalizer from pods that no controller counts, so that they can be deleted."""
    held = tuple(job_pods.remove_finalizer(pod) for pod in pods if job_pods.FINALIZER in objects.finalizers(pod))
    return (Together(held),) if held else ()


def _is_managed_here(job: Object) -> bool:
    return spec_of(job).get("managedBy", "kubernetes.io/job-controller") == "kubernetes.io/job-controller"


def _is_finished(job: Object) -> bool:
    return is_condition_true(job, "Complete") or is_condition_true(job, "Failed")


def _is_indexed(job: Object) -> bool:
    return spec_of(job).get("completionMode") == "Indexed"


@record
class _Progress:
    """What a Job has achieved. The sets contain indexes, and are empty for Jobs without them."""

    tally: Tally
    succeeded: set[int]
    failed: set[int]
    count: int
    """The number of completions."""


def _measure(job: Object, pods: Sequence[Object]) -> _Progress:
    succeeded: set[int] = set()
    if _is_indexed(job):
        succeeded = job_pods.succeeded_indexes(job, pods, spec_of(job)["completions"])
    failed = job_policies.failed_indexes(job, pods) - succeeded
    conditions = status_of(job).get("conditions") or ()
    is_decided = any(find_condition(conditions, kind) for kind in ("SuccessCriteriaMet", "FailureTarget"))
    held = frozenset[str]() if is_decided else job_policies.held_pods(job, pods, succeeded | failed)
    tally = job_pods.count_pods(job, pods, job_policies.ignored_pods(job, pods), held)
    return _Progress(tally, succeeded, failed, len(succeeded) if _is_indexed(job) else tally.all_succeeded)


def _wanted_active(job: Object, progress: _Progress, active: int) -> int:
    spec = spec_of(job)
    parallelism, completions = spec.get("parallelism", 1), spec.get("completions")
    if completions is None:
        # A work queue: after the first success, the other pods finish and no new pod starts.
        return min(active, parallelism) if progress.count else parallelism
    return max(min(completions - progress.count - len(progress.failed), parallelism), 0)


def _update_conditions(
    job: Object, progress: _Progress, pods: Sequence[Object], running: int, now: datetime
) -> tuple[list[Condition], Emit | None]:
    """Returns the updated conditions, and the event that reports the change."""
    conditions: list[Condition] = list(status_of(job).get("conditions") or ())
    verdict = find_condition(conditions, "FailureTarget") or find_condition(conditions, "SuccessCriteriaMet")
    if verdict is None:
        decision = _find_failure(job, progress, pods, now) or _find_success(job, progress, running)
        if decision is None:
            return _update_suspended(job, conditions, now)
        verdict = _condition(*decision, now)
        conditions.append(verdict)
    if running or progress.tally.uncounted:
        return conditions, None
    final = "Failed" if verdict["type"] == "FailureTarget" else "Complete"
    reason, message = verdict.get("reason", ""), verdict.get("message", "")
    conditions.append(_condition(final, reason, message, now))
    if final == "Failed":
        return conditions, Emit(job, "Warning", reason, message)
    return conditions, Emit(job, "Normal", "Completed", "Job completed")


def _find_failure(
    job: Object, progress: _Progress, pods: Sequence[Object], now: datetime
) -> tuple[str, str, str] | None:
    """Returns type, reason and message of the condition if the Job has failed."""
    spec, kind = spec_of(job), "FailureTarget"
    if (why := job_policies.why_job_fails(job, pods)) is not None:
        return kind, "PodFailurePolicy", why
    backoff_limit = spec.get("backoffLimit", 6)
    # Upstream tolerates `backoffLimit` failed pods, but one restart fewer.
    if progress.tally.all_failed > backoff_limit or _count_restarts(job, pods) >= max(backoff_limit, 1):
        return kind, "BackoffLimitExceeded", "Job has reached the specified backoff limit"
    if (left_s := _deadline_in_s(job, now)) is not None and left_s <= 0:
        return kind, "DeadlineExceeded", "Job was active longer than specified deadline"
    limit = spec.get("maxFailedIndexes")
    if limit is not None and len(progress.failed) > limit:
        message = "Job has exceeded the specified maximal number of failed indexes"
        return kind, "MaxFailedIndexesExceeded", message
    ended = progress.count + len(progress.failed)
    if progress.failed and ended >= spec["completions"] and not job_policies.is_successful(job, progress.succeeded):
        return kind, "FailedIndexes", "Job has failed indexes"
    return None


def _count_restarts(job: Object, pods: Sequence[Object]) -> int:
    """Counts the restarts of containers in unfinished pods. With `restartPolicy: OnFailure`, the pods do not fail."""
    if spec_of(spec_of(job)["template"]).get("restartPolicy") != "OnFailure":
        return 0
    return sum(
        container.get("restartCount", 0)
        for status in map(status_of, pods)
        if status.get("phase") in ("Pending", "Running")
        for field in ("initContainerStatuses", "containerStatuses")
        for container in status.get(field) or ()
    )


def _find_success(job: Object, progress: _Progress, running: int) -> tuple[str, str, str] | None:
    """Returns type, reason and message of the condition if the Job has succeeded."""
    if (rule := job_policies.match_success(job, progress.succeeded)) is not None:
        return "SuccessCriteriaMet", "SuccessPolicy", f"Matched rules at index {rule}"
    completions = spec_of(job).get("completions")
    if (progress.count >= completions) if completions is not None else (progress.count > 0 and running == 0):
        return "SuccessCriteriaMet", "CompletionsReached", "Reached expected number of succeeded pods"
    return None


def _update_suspended(job: Object, conditions: list[Condition], now: datetime) -> tuple[list[Condition], Emit | None]:
    present = find_condition(conditions, "Suspended")
    if spec_of(job).get("suspend"):
        if present is None or present["status"] != "True":
            wanted = _condition("Suspended", "JobSuspended", "Job suspended", now)
            return with_condition(conditions, wanted), Emit(job, "Normal", "Suspended", "Job suspended")
    elif present is not None and present["status"] == "True":
        wanted = {**_condition("Suspended", "JobResumed", "Job resumed", now), "status": "False"}
        return with_condition(conditions, wanted), Emit(job, "Normal", "Resumed", "Job resumed")
    return conditions, None


def _condition(kind: str, reason: str, message: str, now: datetime) -> Condition:
    moment = format_time(now)
    return {
        "type": kind,
        "status": "True",
        "lastProbeTime": moment,
        "lastTransitionTime": moment,
        "reason": reason,
        "message": message,
    }


def _deadline_in_s(job: Object, now: datetime) -> float | None:
    limit_s, started = spec_of(job).get("activeDeadlineSeconds"), status_of(job).get("startTime")
    if limit_s is None or spec_of(job).get("suspend"):
        return None
    return seconds_until(parse_optional_time(started) or now, now) + limit_s  # the limit may not fit in a timedelta


def _backoff_s(pods: Sequence[Object], now: datetime) -> float | None:
    """Returns the remaining delay after the latest consecutive failures, or None if pods may start now."""
    ended = sorted(
        (objects.ended_at(pod, now), job_pods.finished_as(pod) == "failed")
        for pod in pods
        if job_pods.finished_as(pod) is not None
    )
    failures = 0
    for _, failed in reversed(ended):
        if not failed:
            break
        failures += 1
    if not failures:
        return None
    delay_s = backoff_s(BACKOFF_FIRST_S, BACKOFF_MAX_S, doublings=failures - 1)
    left_s = seconds_until(ended[-1][0] + timedelta(seconds=delay_s), now)
    return left_s if left_s > 0 else None


def _create_pods(
    job: Object, progress: _Progress, pods: Sequence[Object], present: Sequence[Object], count: int, now: datetime
) -> tuple[tuple[Create, ...], float | None]:
    """Returns up to `count` new pods. If some must wait after a failure, also returns the remaining delay."""
    delay_s = None
    indexes: list[int | None] = [None] * count
    if _is_indexed(job):
        taken = progress.succeeded | progress.failed | {job_pods.completion_index(pod) for pod in present}
        every, waits = range(spec_of(job)["completions"]), dict[int, float]()  # there can be two billion indexes
        if spec_of(job).get("backoffLimitPerIndex") is not None:
            tried = {i for pod in pods if (i := job_pods.completion_index(pod)) is not None and i in every} - taken
            waits = {i: job_policies.index_delay_s(pods, i, now, BACKOFF_FIRST_S, BACKOFF_MAX_S) for i in tried}
            delay_s = min((wait_s for wait_s in waits.values() if wait_s), default=None)
        indexes = [*islice((index for index in every if index not in taken and not waits.get(index)), count)]
    if spec_of(job).get("backoffLimitPerIndex") is None and (wait_s := _backoff_s(pods, now)) is not None:
        return (), wait_s
    done = Emit(job, "Normal", "SuccessfulCreate", f"Created pod: {CREATED_NAME}")
    failed = Emit(job, "Warning", "FailedCreate", f"Error creating: {ERROR_TEXT}")
    creations = []
    for index in indexes:
        annotations = {} if index is None else job_policies.count_failures(job, pods, index)
        creations.append(Create(PODS, partial(job_pods.build_pod, job, JOBS, index, annotations), done, failed))
    return tuple(creations), delay_s


def _delete_pod(job: Object, pod: Object) -> Delete:
    done = Emit(job, "Normal", "SuccessfulDelete", f"Deleted pod: {CREATED_NAME}")
    failed = Emit(job, "Warning", "FailedDelete", f"Error deleting: {ERROR_TEXT}")
    return Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), done=done, failed=failed)


def _build_status(
    job: Object,
    progress: _Progress,
    pods: Sequence[Object],
    active: Sequence[Object],
    conditions: list[Condition],
    now: datetime,
) -> dict[str, Any]:
    before, tally = status_of(job), progress.tally
    suspended = bool(spec_of(job).get("suspend"))
    terminating = sum(job_pods.finished_as(pod) is None and is_deleting(pod) for pod in pods)
    status: dict[str, Any] = {
        "terminating": terminating,
        "ready": sum(objects.is_pod_ready(pod) for pod in active),
        "uncountedTerminatedPods": tally.uncounted,
    }
    if not suspended:
        status["startTime"] = before.get("startTime") or format_time(now)
    if _is_indexed(job):
        counts = {"succeeded": progress.count, "failed": tally.failed}
        status |= {"completedIndexes": job_pods.format_indexes(progress.succeeded)} if progress.succeeded else {}
        if spec_of(job).get("backoffLimitPerIndex") is not None:
            status["failedIndexes"] = job_pods.format_indexes(progress.failed)
    else:
        counts = {"succeeded": tally.succeeded, "failed": tally.failed}
    status |= {field: count for field, count in {"active": len(active), **counts}.items() if count}
    if conditions:
        status["conditions"] = conditions
    if find_condition(conditions, "Complete") is not None:
        status["completionTime"] = before.get("completionTime") or format_time(now)
    return status


def _update_status(job: Object, status: Mapping[str, Any]) -> Update:
    return Update(JOBS, objects.copy_with(job, status=dict(status)), subresource="status")
