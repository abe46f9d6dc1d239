"""Validates the status of a Job, so that clients can also rely on a Job of another controller (KEP-4368).

Source: ValidateJobStatusUpdate in pkg/apis/batch/validation, with the options of pkg/registry/batch/job.
"""

from collections.abc import Iterator
from itertools import pairwise

from k8sfromscratch.api.conditions import conditions_of
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.api.validation.field import IMMUTABLE, find_duplicates, invalid, iterate_items, required
from k8sfromscratch.api.validation.jobs import check_indexes

_EXCLUSIVE = (
    ("Complete", "Failed"),
    ("Complete", "FailureTarget"),
    ("SuccessCriteriaMet", "Failed"),
    ("SuccessCriteriaMet", "FailureTarget"),
)
_DECISIONS = {"Failed": "FailureTarget", "Complete": "SuccessCriteriaMet"}
"""The conditions of a finished Job, and the condition that each one requires."""


def validate_job(new: Object, old: Object) -> list[Cause]:
    spec, status, before = spec_of(new), status_of(new), status_of(old)
    kinds, old_kinds = _list_true_conditions(new), _list_true_conditions(old)
    problems = _check_conditions(kinds, old_kinds)
    causes = [Cause("FieldValueInvalid", f"Invalid value: {text}", "status.conditions") for text in problems]
    causes += _validate_counts(spec, status, before)
    causes += _validate_indexes(spec, status)
    causes += _validate_completion_time(status, before, is_complete="Complete" in kinds)
    can_restart = spec.get("suspend") or "Suspended" in old_kinds - kinds
    if before.get("startTime") not in (None, status.get("startTime")) and not can_restart:
        causes.append(required("status.startTime", "startTime cannot be removed for unsuspended job"))
    if not kinds.isdisjoint(_DECISIONS):
        causes += _validate_finished(spec, status)
    return causes


def _list_true_conditions(job: Object) -> set[str]:
    return {condition.get("type", "") for condition in conditions_of(job) if condition.get("status") == "True"}


def _check_conditions(kinds: set[str], old_kinds: set[str]) -> Iterator[str]:
    for first, second in _EXCLUSIVE:
        if first in kinds and second in kinds:
            yield f"cannot set {first}=True and {second}=true conditions"
    for end, decision in _DECISIONS.items():
        if end in kinds and decision not in kinds:
            yield f"cannot set {end}=True condition without the {decision}=true condition"
    for kind in ("Failed", "Complete", "FailureTarget"):
        if kind in old_kinds - kinds:
            yield f"cannot disable the terminal {kind}=True condition"
    if "SuccessCriteriaMet" in old_kinds - kinds:
        yield "cannot disable the SuccessCriteriaMet=True condition"


def _validate_counts(spec: Object, status: Object, before: Object) -> Iterator[Cause]:
    if "ready" in status and status["ready"] > status.get("active", 0):
        yield invalid("status.ready", status["ready"], "cannot set more ready pods than active")
    for key in ("failed",) if _can_lose_successes(spec, before) else ("failed", "succeeded"):
        if status.get(key, 0) < before.get(key, 0):
            yield invalid(f"status.{key}", status.get(key, 0), f"cannot decrease the {key} counter")
    uncounted, path = status.get("uncountedTerminatedPods") or {}, "status.uncountedTerminatedPods"
    uids = [*iterate_items(uncounted, "succeeded", path), *iterate_items(uncounted, "failed", path)]
    yield from (invalid(at, uid, "must not be empty") for at, uid in uids if not uid)
    yield from find_duplicates(uids)


def _can_lose_successes(spec: Object, before: Object) -> bool:
    """Returns whether an indexed Job can become smaller, or counts more successes than it has valid indexes."""
    if spec.get("completionMode") != "Indexed":
        return False
    _, count = check_indexes(before.get("completedIndexes") or "", spec.get("completions", 0))
    return bool(spec.get("completions") == spec.get("parallelism") or count < before.get("succeeded", 0))


def _validate_indexes(spec: Object, status: Object) -> Iterator[Cause]:
    completed, failed = status.get("completedIndexes"), status.get("failedIndexes")
    if completed and spec.get("completionMode") != "Indexed":
        detail = "cannot set non-empty completedIndexes when non-indexed completion mode"
        yield invalid("status.completedIndexes", completed, detail)
    if failed is not None and "backoffLimitPerIndex" not in spec:
        detail = "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
        yield invalid("status.failedIndexes", failed, detail)
    ranges: list[tuple[int, int]] = []
    for key, text in (("completedIndexes", completed), ("failedIndexes", failed)):
        if not text or "completions" not in spec:
            continue
        if problem := check_indexes(text, spec["completions"])[0]:
            yield invalid(f"status.{key}", text, f"error parsing {key}: {problem}")
        elif completed and failed:
            ranges += [(int(part.partition("-")[0]), int(part.rpartition("-")[2])) for part in text.split(",")]
    if shared := [first for (_, last), (first, _) in pairwise(sorted(ranges)) if first <= last]:
        detail = f"failedIndexes and completedIndexes overlap at index: {shared[0]}"
        yield invalid("status.failedIndexes", failed, detail)


def _validate_completion_time(status: Object, before: Object, *, is_complete: bool) -> Iterator[Cause]:
    path, start, end = "status.completionTime", status.get("startTime"), status.get("completionTime")
    if end and not is_complete:
        yield invalid(path, end, "cannot set completionTime when there is no Complete=True condition")
    if is_complete and not end:
        yield required(path, "completionTime is required for Complete jobs")
    if start and end and parse_time(end) < parse_time(start):
        yield invalid(path, end, "must be equal to or after `startTime`")
    if end and before.get("completionTime") not in (None, end):
        yield invalid(path, end, IMMUTABLE)


def _validate_finished(spec: Object, status: Object) -> Iterator[Cause]:
    for key in ("active", "terminating"):
        if status.get(key, 0) > 0:
            yield invalid(f"status.{key}", status[key], f"{key}>0 is invalid for finished job")
    if not status.get("startTime") and not (spec.get("suspend") and spec.get("completions") == 0):
        yield required("status.startTime", "startTime is required for finished job")
    if any((uncounted := status.get("uncountedTerminatedPods") or {}).values()):
        shown = {"Succeeded": uncounted.get("succeeded"), "Failed": uncounted.get("failed")}
        yield invalid("status.uncountedTerminatedPods", shown, "must be empty for finished job")
