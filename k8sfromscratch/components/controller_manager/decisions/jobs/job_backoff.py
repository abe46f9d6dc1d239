"""Delays the next pods of a Job after failures: 10 s after the first, then twice as long each time, up to 10 minutes.

A success ends the streak of failures. Users and the garbage collector delete failed pods, so the controller keeps the
streak in memory between its plans. With `backoffLimitPerIndex`, each index has its own delay, and the annotations of its
last pod contain the number of failures (`job_policies`).
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.pods.spec import sidecars
from k8sfromscratch.api.times import parse_optional_time, parse_time, seconds_until
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.jobs import job_pods
from k8sfromscratch.core import objects
from k8sfromscratch.core.backoff import backoff_s

FIRST_S = 10.0
MAX_S = 600.0


@record
class Streak:
    """The failures of a Job since its last success."""

    job_uid: str = ""
    failures: int = 0
    failed_at: datetime | None = None
    seen: frozenset[str] = frozenset()
    """Uids of the finished pods that still exist and are already included."""

    def wait_s(self, now: datetime) -> float:
        """Returns the seconds until the Job may create pods, or 0."""
        return compute_wait_s(self.failures, self.failed_at, now) if self.failed_at is not None else 0.0


def update_streak(streak: Streak, job: Object, pods: Sequence[Object]) -> Streak:
    """Adds the Job's pods that have finished since the last call. Ignores the streak of an earlier Job of that name."""
    if streak.job_uid != objects.uid(job):
        streak = Streak(objects.uid(job))
    # The controller removes the finalizer before it deletes a surplus pod. Such a pod has not failed.
    finished = [
        pod for pod in pods if job_pods.finished_as(job, pod) and (job_pods.is_tracked(pod) or not is_deleting(pod))
    ]
    new = [pod for pod in finished if objects.uid(pod) not in streak.seen and job_pods.has_valid_index(job, pod)]
    successes = [find_end(pod) for pod in new if job_pods.finished_as(job, pod) == "succeeded"]
    failures = [find_end(pod) for pod in new if job_pods.finished_as(job, pod) == "failed"]
    count, failed_at = streak.failures, streak.failed_at
    if successes:
        count, failed_at, succeeded_at = 0, None, max(successes)
        failures = [moment for moment in failures if moment > succeeded_at]
    seen = frozenset(map(objects.uid, finished))
    return Streak(streak.job_uid, count + len(failures), max(failures, default=failed_at), seen)


def compute_wait_s(failures: int, failed_at: datetime, now: datetime) -> float:
    """Returns the remaining delay after the last of several consecutive failures, or 0."""
    return max(seconds_until(failed_at, now) + backoff_s(FIRST_S, MAX_S, doublings=failures - 1), 0.0)


def find_end(pod: Object) -> datetime:
    """Returns when a finished pod ended.

    This is the first known time of: the end of all containers and sidecars, the loss of readiness, the request to delete
    the pod, and its creation.
    """
    status, metadata = status_of(pod), pod["metadata"]
    names = {sidecar["name"] for sidecar in sidecars(pod)}
    containers = [
        *(status.get("containerStatuses") or ()),
        *(container for container in status.get("initContainerStatuses") or () if container.get("name") in names),
    ]
    ends = [((container.get("state") or {}).get("terminated") or {}).get("finishedAt") for container in containers]
    if ends and all(ends):
        return max(parse_time(end) for end in ends if end)
    ready = condition_of(pod, "Ready")
    if ready is not None and ready["status"] == "False" and ready.get("lastTransitionTime"):
        return parse_time(ready["lastTransitionTime"])
    if deadline := parse_optional_time(metadata.get("deletionTimestamp")):
        return deadline - timedelta(seconds=metadata.get("deletionGracePeriodSeconds") or 0)
    return parse_time(objects.created_at(pod))
