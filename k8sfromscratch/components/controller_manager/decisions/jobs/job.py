"""Job controller: creates pods until enough of them have succeeded or too many have failed.

    running ──enough pods succeeded──────> SuccessCriteriaMet ──all pods counted──> Complete
       │────limit, policy or deadline────> FailureTarget      ──all pods counted──> Failed
       └────suspend──> pods deleted, Suspended=True; after a resume the Job and its deadline start again

The first condition of a pair records the decision, the second the end of the Job. Between them, the controller deletes
the pods that still run, and waits for their end. They count as failed only if the Job has failed. Pods that the
controller deletes because the Job is suspended or has become smaller do not count either.

`job_policies` decides what the failure of a pod means, `job_pods` counts the pods, and `job_backoff` delays new ones.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial
from itertools import islice
from typing import Any

from k8sfromscratch.api.conditions import (
    Condition,
    condition_of,
    conditions_of,
    find_condition,
    is_condition_true,
    with_condition,
)
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import JOBS, PODS
from k8sfromscratch.api.times import format_time, parse_optional_time, seconds_until
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.adoption import claim
from k8sfromscratch.components.controller_manager.decisions.jobs import job_pods, job_policies
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import Streak
from k8sfromscratch.components.controller_manager.decisions.jobs.job_indexes import Indexes
from k8sfromscratch.components.controller_manager.decisions.jobs.job_pods import Tally
from k8sfromscratch.components.controller_manager.decisions.workloads.pod_ranking import sort_by_progress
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

BURST_PODS = 500
"""Maximum number of pods that one plan creates."""


def plan(
    job: Object | None, candidates: Sequence[Object], strays: Sequence[Object], streak: Streak, now: datetime
) -> Plan:
    """Returns the next steps for a Job.

    `candidates` are pods that the Job controls or that have no controller. `strays` are pods of an earlier Job of that
    name, or of no Job. No controller counts their results, so the plan removes their finalizer. `streak` must include
    the Job's finished pods.
    """
    if job is None:
        return Plan(_remove_finalizers(strays))
    if not _is_managed_here(job):
        return NOTHING
    pods = [pod for pod in candidates if objects.is_controlled_by(pod, job)]
    if _is_finished(job):
        return Plan(_remove_finalizers([*pods, *strays]))
    claims = claim(JOBS, job, PODS, candidates, finalizer=job_pods.FINALIZER)
    if claims.steps:
        # These patches change the pods' resourceVersions, so the next plan continues.
        return Plan(claims.steps)
    active = [pod for pod in pods if objects.is_pod_active(pod)]
    progress = _measure(job, pods, None)
    verdict = _find_verdict(job, progress, pods, len(active), now)
    to_delete: Sequence[Object] = ()
    creations: tuple[Create, ...] = ()
    wait_s: float | None = None
    if verdict is not None:
        progress, to_delete = _measure(job, pods, verdict), active
    elif not is_deleting(job):
        wanted = _wanted_active(job, progress, len(active))
        to_delete = _select_surplus(job, active, wanted)
        if not to_delete:
            creations, wait_s = _create_pods(job, progress, pods, wanted, streak, now)
    conditions, events = _update_conditions(job, verdict, progress, pods, now)
    # Without their finalizer, pods do not count.
    if verdict is not None and verdict["type"] == "FailureTarget":
        untracked: Sequence[Object] = ()
    elif verdict is not None or is_deleting(job):
        untracked = [pod for pod in pods if job_pods.finished_as(job, pod) is None]
    else:
        untracked = to_delete
    steps = [*_remove_finalizers([*strays, *untracked]), *events]
    steps += [Together(creations, slow_start=True)] if creations else []
    steps += [Together(tuple(_delete_pod(job, pod) for pod in to_delete))] if to_delete else []
    status = _build_status(job, progress, pods, active, conditions, now)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        update = () if status == status_of(job) else (_update_status(job, status),)
        # A quota that rejects new pods must not keep the finished ones.
        return (*update, Together(progress.tally.releases)) if progress.tally.releases else update

    deadline_in_s = _deadline_in_s(job, now) if verdict is None else None
    return Plan(tuple(steps), conclude, requeue_after_s=earliest(wait_s, deadline_in_s))


def _remove_finalizers(pods: Sequence[Object]) -> tuple[Step, ...]:
    """Removes the finalizer from pods that no controller counts, so that they can be deleted."""
    held = tuple(job_pods.remove_finalizer(pod) for pod in pods if job_pods.is_tracked(pod))
    return (Together(held),) if held else ()


def _is_managed_here(job: Object) -> bool:
    return spec_of(job).get("managedBy", "kubernetes.io/job-controller") == "kubernetes.io/job-controller"


def _is_finished(job: Object) -> bool:
    return is_condition_true(job, "Complete") or is_condition_true(job, "Failed")


@record
class _Progress:
    """What a Job has achieved. The sets contain indexes, and are empty for Jobs without them."""

    tally: Tally
    succeeded: Indexes
    failed: Indexes
    count: int
    """The number of completions."""
    predecessors: Mapping[int, Object]
    """See `job_policies.find_predecessors`."""


def _measure(job: Object, pods: Sequence[Object], verdict: Condition | None) -> _Progress:
    succeeded = job_pods.succeeded_indexes(job, pods)
    failed = job_policies.failed_indexes(job, pods) - succeeded
    is_over = verdict is not None or is_deleting(job)
    predecessors = {} if is_over else job_policies.find_predecessors(job, pods, succeeded | failed)
    tally = job_pods.count_pods(
        job,
        pods,
        job_policies.ignored_pods(job, pods),
        set(map(objects.uid, predecessors.values())),
        has_failed=verdict is not None and verdict["type"] == "FailureTarget",
    )
    count = len(succeeded) if job_pods.is_indexed(job) else tally.all_succeeded
    return _Progress(tally, succeeded, failed, count, predecessors)


def _wanted_active(job: Object, progress: _Progress, active: int) -> int:
    spec = spec_of(job)
    parallelism, completions = spec.get("parallelism", 1), spec.get("completions")
    if spec.get("suspend"):
        return 0
    if completions is None:
        # A work queue: after the first success, the other pods finish and no new pod starts.
        return active if progress.count else parallelism
    return max(min(completions - progress.count, parallelism), 0)


def _select_surplus(job: Object, active: Sequence[Object], wanted: int) -> list[Object]:
    """Returns the pods to delete: those with an invalid or repeated index, then those that have achieved the least."""
    if not job_pods.is_indexed(job):
        return sort_by_progress(active)[: len(active) - wanted] if len(active) > wanted else []
    by_index: dict[int | None, list[Object]] = {}
    surplus: list[Object] = []
    for pod in active:
        is_valid = job_pods.has_valid_index(job, pod)
        (by_index.setdefault(job_pods.completion_index(pod), []) if is_valid else surplus).append(pod)
    kept: list[Object] = []
    for rivals in by_index.values():
        *others, best = sort_by_progress(rivals) if len(rivals) > 1 else rivals
        surplus += others
        kept.append(best)
    return surplus + (sort_by_progress(kept)[: len(kept) - wanted] if len(kept) > wanted else [])


def _find_verdict(
    job: Object, progress: _Progress, pods: Sequence[Object], active: int, now: datetime
) -> Condition | None:
    """Returns the condition SuccessCriteriaMet or FailureTarget: the recorded one, a new one, or None."""
    for kind in ("SuccessCriteriaMet", "FailureTarget"):
        if is_condition_true(job, kind):
            return condition_of(job, kind)
    decision = _find_failure(job, progress, pods, now) or _find_success(job, progress, active)
    return _condition(*decision, now) if decision is not None else None


def _update_conditions(
    job: Object, verdict: Condition | None, progress: _Progress, pods: Sequence[Object], now: datetime
) -> tuple[list[Condition], list[Emit]]:
    """Returns the updated conditions, and the events that report the change."""
    conditions = conditions_of(job)
    if verdict is None:
        # After a success, a work queue is not suspended. It completes as soon as it has no active pod.
        is_ending = is_deleting(job) or (spec_of(job).get("completions") is None and progress.count > 0)
        return (conditions, []) if is_ending else _update_suspended(job, conditions, now)
    conditions = with_condition(conditions, verdict)
    if progress.tally.uncounted or any(job_pods.is_tracked(pod) or not is_terminal(pod) for pod in pods):
        return conditions, []
    reason, message = verdict.get("reason", ""), verdict.get("message", "")
    if verdict["type"] == "FailureTarget":
        return [*conditions, _condition("Failed", reason, message, now)], [Emit(job, "Warning", reason, message)]
    events = [Emit(job, "Normal", "Completed", "Job completed")]
    if progress.count > spec_of(job).get("completions", progress.count):
        text = "Too many succeeded pods running after completion count reached"
        events.append(Emit(job, "Warning", "TooManySucceededPods", text))
    return [*conditions, _condition("Complete", reason, message, now)], events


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
    if progress.failed and progress.count + len(progress.failed) >= spec["completions"]:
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


def _find_success(job: Object, progress: _Progress, active: int) -> tuple[str, str, str] | None:
    """Returns type, reason and message of the condition if the Job has succeeded."""
    if (rule := job_policies.match_success(job, progress.succeeded)) is not None:
        return "SuccessCriteriaMet", "SuccessPolicy", f"Matched rules at index {rule}"
    completions = spec_of(job).get("completions")
    if (progress.count >= completions) if completions is not None else (progress.count > 0 and active == 0):
        return "SuccessCriteriaMet", "CompletionsReached", "Reached expected number of succeeded pods"
    return None


def _update_suspended(job: Object, conditions: list[Condition], now: datetime) -> tuple[list[Condition], list[Emit]]:
    present = find_condition(conditions, "Suspended")
    if spec_of(job).get("suspend"):
        if present is None or present["status"] != "True":
            wanted = _condition("Suspended", "JobSuspended", "Job suspended", now)
            return with_condition(conditions, wanted), [Emit(job, "Normal", "Suspended", "Job suspended")]
    elif present is not None and present["status"] == "True":
        wanted = {**_condition("Suspended", "JobResumed", "Job resumed", now), "status": "False"}
        return with_condition(conditions, wanted), [Emit(job, "Normal", "Resumed", "Job resumed")]
    return conditions, []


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


def _create_pods(
    job: Object, progress: _Progress, pods: Sequence[Object], wanted: int, streak: Streak, now: datetime
) -> tuple[tuple[Create, ...], float | None]:
    """Returns the missing pods. If some must wait after a failure, also returns the remaining delay."""
    is_waiting = job_pods.replaces_only_failed(job)
    present = [pod for pod in pods if not is_terminal(pod) and (is_waiting or not is_deleting(pod))]
    count = min(wanted - len(present), BURST_PODS)
    if count <= 0:
        return (), None
    if spec_of(job).get("backoffLimitPerIndex") is None and (wait_s := streak.wait_s(now)):
        return (), wait_s
    builders = [partial(job_pods.build_pod, job, None, {})] * count
    waits: list[float] = []
    if job_pods.is_indexed(job):
        builders = []
        taken = progress.succeeded | progress.failed | Indexes.of(map(job_pods.completion_index, present))
        for index in islice(taken.find_missing(spec_of(job)["completions"]), count):
            predecessor = progress.predecessors.get(index)
            if predecessor is not None and (wait_s := job_policies.index_wait_s(predecessor, now)):
                waits.append(wait_s)
            else:
                builders.append(partial(job_pods.build_pod, job, index, job_policies.count_failures(job, predecessor)))
    done = Emit(job, "Normal", "SuccessfulCreate", f"Created pod: {CREATED_NAME}")
    failed = Emit(job, "Warning", "FailedCreate", f"Error creating: {ERROR_TEXT}")
    return tuple(Create(PODS, build, done, failed) for build in builders), earliest(*waits)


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
    is_decided = any(find_condition(conditions, kind) for kind in ("SuccessCriteriaMet", "FailureTarget"))
    status: dict[str, Any] = {
        "terminating": sum(map(objects.is_pod_terminating, pods)),
        "ready": sum(objects.is_pod_ready(pod) for pod in active),
        "uncountedTerminatedPods": tally.uncounted,
    }
    if (is_decided and spec_of(job).get("completions") != 0) or not spec_of(job).get("suspend"):
        status["startTime"] = before.get("startTime") or format_time(now)
    if job_pods.is_indexed(job):
        counts = {"succeeded": progress.count, "failed": tally.failed}
        status |= {"completedIndexes": str(progress.succeeded)} if progress.succeeded else {}
        if spec_of(job).get("backoffLimitPerIndex") is not None:
            status["failedIndexes"] = str(progress.failed)
    else:
        counts = {"succeeded": tally.succeeded, "failed": tally.failed}
    status |= {field: count for field, count in {"active": len(active), **counts}.items() if count}
    if conditions:
        status["conditions"] = conditions
    if is_condition_true({"status": status}, "Complete"):
        # The apiserver rejects an end before the start, and the clock of an earlier leader can be ahead.
        status["completionTime"] = before.get("completionTime") or max(format_time(now), status.get("startTime", ""))
    return status


def _update_status(job: Object, status: Mapping[str, Any]) -> Update:
    return Update(JOBS, objects.copy_with(job, status=dict(status)), subresource="status")
