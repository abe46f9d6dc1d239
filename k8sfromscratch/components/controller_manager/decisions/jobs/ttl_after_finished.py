"""Deletes Jobs, with their pods, `ttlSecondsAfterFinished` after they finished."""

from datetime import datetime, timedelta

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.registry import JOBS
from k8sfromscratch.api.times import parse_time, seconds_until
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, Plan


def finished_at(job: Object) -> datetime | None:
    for kind in ("Complete", "Failed"):
        condition = condition_of(job, kind)
        if condition is not None and condition["status"] == "True" and condition.get("lastTransitionTime"):
            return parse_time(condition["lastTransitionTime"])
    return None


def plan(job: Object | None, now: datetime) -> Plan:
    if job is None or is_deleting(job):
        return NOTHING
    ttl_s, finished = spec_of(job).get("ttlSecondsAfterFinished"), finished_at(job)
    if ttl_s is None or finished is None:
        return NOTHING
    left_s = seconds_until(finished + timedelta(seconds=ttl_s), now)
    if left_s > 0:
        return Plan(requeue_after_s=left_s)
    version = job["metadata"].get("resourceVersion")
    return Plan(
        (
            Delete(
                JOBS,
                objects.namespace(job),
                objects.name(job),
                objects.uid(job),
                version,
                propagation_policy="Foreground",
            ),
        )
    )
