"""CronJob controller: creates a Job at each scheduled minute.

`concurrencyPolicy` decides what happens if the previous Job still runs. Of several missed minutes, only the latest is
started, and only within `startingDeadlineSeconds`. The Job's name contains the scheduled minute, so that a repeated
attempt cannot create a second Job. So `@every 10s` also creates only one Job in a minute.

The periods of `@every` start at the last scheduled time, at first at the CronJob's creation.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta, tzinfo
from typing import Any

from k8sfromscratch.api import cron
from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, metadata_of, spec_of, status_of
from k8sfromscratch.api.registry import CRON_JOBS, JOBS
from k8sfromscratch.api.times import format_time, parse_time, seconds_until
from k8sfromscratch.core import objects
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.plan import ERROR_TEXT, NOTHING, Create, Delete, Emit, Plan, Step, Update
from k8sfromscratch.core.pods.needs import NEEDS, has_needs

SCHEDULED_TIMESTAMP = "batch.kubernetes.io/cronjob-scheduled-timestamp"
MISSED_MAX = 100
"""If more minutes than this were missed, the clock is wrong or the controller was off for a long time. The plan then
emits a warning.
"""


def plan(cron_job: Object | None, jobs: Sequence[Object], zone: tzinfo | None, now: datetime) -> Plan:
    """Returns the next steps for a CronJob.

    `jobs` are the Jobs that it controls. `zone` is the time zone that `spec.timeZone` names, or None if that zone is
    unknown.
    """
    if cron_job is None:
        return NOTHING
    spec = spec_of(cron_job)
    ended = [job for job in jobs if _end_condition(job)]
    running = [job for job in jobs if not _end_condition(job) and _is_scheduled(cron_job, job)]
    steps: list[Step] = [
        *_unexpected_job_events(cron_job, jobs),
        *_completed_job_events(cron_job, ended),
        *_missing_job_events(cron_job, jobs),
        *_history_deletions(cron_job, ended),
    ]
    due_minute: datetime | None = None
    next_in_s: float | None = None
    problem = "" if zone is not None else f'invalid timeZone: "{spec.get("timeZone")}": unknown time zone'
    if zone is not None and not spec.get("suspend") and not is_deleting(cron_job):
        try:
            schedule = cron.parse_schedule(spec["schedule"])
        except cron.InvalidSchedule as error:
            problem = f'unparseable schedule: "{spec["schedule"]}" : {error}'
        else:
            last = parse_time(status_of(cron_job).get("lastScheduleTime") or objects.created_at(cron_job))
            latest = schedule.latest(last, now, zone)
            due_minute, warning = _find_due_minute(cron_job, schedule, zone, last, latest, now)
            steps += warning
            upcoming = schedule.next_after(latest or last, zone)
            next_in_s = seconds_until(upcoming, now) if upcoming is not None else None
    if problem:
        steps.append(Emit(cron_job, "Warning", "UnknownTimeZone" if zone is None else "UnparseableSchedule", problem))
    started_minute: datetime | None = None
    remaining = running
    if due_minute is not None:
        name = job_name(cron_job, due_minute)
        if any(objects.name(job) == name for job in jobs):
            started_minute = due_minute
        elif running and spec.get("concurrencyPolicy") == "Forbid":
            steps.append(
                Emit(
                    cron_job,
                    "Normal",
                    "JobAlreadyActive",
                    "Not starting job because prior execution is running and concurrency policy is Forbid",
                )
            )
        else:
            if spec.get("concurrencyPolicy") == "Replace":
                steps += [_delete_job(cron_job, job) for job in running]
                remaining = []
            steps.append(_create_job(cron_job, due_minute.astimezone(zone)))
            started_minute = due_minute
    status = _build_status(cron_job, remaining, ended, started_minute)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        final = status if not failures else _build_status(cron_job, running, ended, None)
        if final == status_of(cron_job):
            return ()
        return (Update(CRON_JOBS, objects.copy_with(cron_job, status=final), subresource="status"),)

    return Plan(tuple(steps), conclude, requeue_after_s=next_in_s)


def job_name(cron_job: Object, scheduled: datetime) -> str:
    return f"{objects.name(cron_job)}-{int(scheduled.timestamp()) // 60}"


def _find_due_minute(
    cron_job: Object, schedule: cron.Schedule, zone: tzinfo, last: datetime, latest: datetime | None, now: datetime
) -> tuple[datetime | None, list[Step]]:
    """Returns `latest` unless it is too late to start, and warnings about the times that were missed since `last`."""
    deadline_s = spec_of(cron_job).get("startingDeadlineSeconds")
    since = last
    if deadline_s is not None and deadline_s < seconds_until(now, last):
        since = now - timedelta(seconds=deadline_s)
    due_minute = latest if latest is not None and latest > since else None
    if due_minute is not None and schedule.count(since, now, zone, limit=MISSED_MAX + 1) > MISSED_MAX:
        text = "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew"
        return due_minute, [Emit(cron_job, "Warning", "TooManyMissedTimes", text)]
    return due_minute, []


def _end_condition(job: Object) -> str | None:
    for kind in ("Complete", "Failed"):
        condition = condition_of(job, kind)
        if condition is not None and condition["status"] == "True":
            return kind
    return None


def _active_uids(cron_job: Object) -> set[str | None]:
    """Returns the uids in `status.active`."""
    return {reference.get("uid") for reference in status_of(cron_job).get("active") or ()}


def _is_scheduled(cron_job: Object, job: Object) -> bool:
    """Returns whether the controller created this Job, according to the CronJob's status or the Job's annotation.

    `kubectl create job --from=cronjob/…` creates a Job that the CronJob owns but that lacks the annotation. The
    concurrency policy does not apply to such a Job.
    """
    is_listed = objects.uid(job) in _active_uids(cron_job)
    return is_listed or (SCHEDULED_TIMESTAMP in annotations_of(job) and not is_deleting(job))


def _unexpected_job_events(cron_job: Object, jobs: Sequence[Object]) -> list[Step]:
    return [
        Emit(
            cron_job,
            "Warning",
            "UnexpectedJob",
            f"Saw a job that the controller did not create or forgot: {objects.name(job)}",
        )
        for job in objects.sort_by_age(jobs)
        if not _end_condition(job) and not _is_scheduled(cron_job, job)
    ]


def _completed_job_events(cron_job: Object, ended: Sequence[Object]) -> list[Step]:
    """Emits an event for each Job in `status.active` that has ended."""
    listed = _active_uids(cron_job)
    return [
        Emit(
            cron_job,
            "Normal",
            "SawCompletedJob",
            f"Saw completed job: {objects.name(job)}, condition: {_end_condition(job)}",
        )
        for job in objects.sort_by_age(ended)
        if objects.uid(job) in listed
    ]


def _missing_job_events(cron_job: Object, jobs: Sequence[Object]) -> list[Step]:
    """Emits an event for each Job in `status.active` that a user has deleted."""
    present = set(map(objects.uid, jobs))
    return [
        Emit(cron_job, "Normal", "MissingJob", f"Active job went missing: {reference.get('name')}")
        for reference in status_of(cron_job).get("active") or ()
        if reference.get("uid") not in present
    ]


def _history_deletions(cron_job: Object, ended: Sequence[Object]) -> list[Step]:
    """Deletes the ended Jobs beyond the history limits, those that started first."""
    ordered = sorted(
        ended, key=lambda job: (status_of(job).get("startTime") or objects.created_at(job), objects.name(job))
    )
    surplus_jobs: list[Object] = []
    for kind, field, default in (
        ("Complete", "successfulJobsHistoryLimit", 3),
        ("Failed", "failedJobsHistoryLimit", 1),
    ):
        limit = spec_of(cron_job).get(field, default)
        kept = [job for job in ordered if _end_condition(job) == kind]
        surplus_jobs += kept[: max(len(kept) - limit, 0)]
    return [_delete_job(cron_job, job) for job in surplus_jobs if not is_deleting(job)]


def _delete_job(cron_job: Object, job: Object) -> Delete:
    done = Emit(cron_job, "Normal", "SuccessfulDelete", f"Deleted job {objects.name(job)}")
    failed = Emit(cron_job, "Warning", "FailedDelete", f"Deleted job: {ERROR_TEXT}")
    return Delete(
        JOBS,
        objects.namespace(job),
        objects.name(job),
        objects.uid(job),
        propagation_policy="Background",
        done=done,
        failed=failed,
    )


def _create_job(cron_job: Object, scheduled: datetime) -> Create:
    """Creates the Job of a minute. `scheduled` is in the CronJob's time zone, and so is the Job's annotation."""
    template = spec_of(cron_job)["jobTemplate"]
    timestamp = scheduled.isoformat(timespec="seconds").replace("+00:00", "Z")
    wanted = metadata_of(template)
    metadata: dict[str, Any] = {
        "name": job_name(cron_job, scheduled),
        "namespace": objects.namespace(cron_job),
        "labels": dict(wanted.get("labels") or {}),
        "annotations": {**(wanted.get("annotations") or {}), SCHEDULED_TIMESTAMP: timestamp},
        "ownerReferences": [objects.controller_reference(CRON_JOBS, cron_job)],
    }
    if has_needs(cron_job):
        own = metadata["annotations"].get(NEEDS, "")
        metadata["annotations"][NEEDS] = f"{annotations_of(cron_job)[NEEDS]} {own}".strip()
    job = {
        "apiVersion": JOBS.api_version,
        "kind": JOBS.kind,
        "metadata": metadata,
        "spec": copy_object(spec_of(template)),
    }
    done = Emit(cron_job, "Normal", "SuccessfulCreate", f"Created job {metadata['name']}")
    failed = Emit(cron_job, "Warning", "FailedCreate", f"Error creating job: {ERROR_TEXT}")
    return Create(JOBS, job, done, failed, ignore=frozenset({"AlreadyExists"}))


def _build_status(
    cron_job: Object, running: Sequence[Object], ended: Sequence[Object], started_minute: datetime | None
) -> dict[str, Any]:
    before = status_of(cron_job)
    status: dict[str, Any] = {}
    references = [
        {
            "apiVersion": JOBS.api_version,
            "kind": JOBS.kind,
            "namespace": objects.namespace(job),
            "name": objects.name(job),
            "uid": objects.uid(job),
        }
        for job in objects.sort_by_age(running)
    ]
    if references:
        status["active"] = references
    last = format_time(started_minute) if started_minute is not None else before.get("lastScheduleTime")
    if last:
        status["lastScheduleTime"] = last
    successes = [job["status"]["completionTime"] for job in ended if status_of(job).get("completionTime")]
    if latest := max([*successes, before.get("lastSuccessfulTime") or ""]):
        status["lastSuccessfulTime"] = latest
    return status
