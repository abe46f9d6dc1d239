"""Applies the failure and success policies of Jobs, and the limit of failures for each index.

The first rule of `podFailurePolicy` that matches a failed pod decides what the failure means:

    FailJob      the Job fails
    FailIndex    the pod's index fails without another attempt
    Ignore       the pod is replaced, and its failure does not count
    Count        the failure counts, as it does without a rule

With `backoffLimitPerIndex`, each pod of an index has an annotation with the number of failures before it. The last
failed pod of an index therefore keeps its finalizer until its successor exists.

Source: KEP-3329, KEP-3850, KEP-3998.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, NamedTuple

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import compute_wait_s, find_end
from k8sfromscratch.components.controller_manager.decisions.jobs.job_indexes import Indexes
from k8sfromscratch.components.controller_manager.decisions.jobs.job_pods import (
    completion_index,
    finished_as,
    has_valid_index,
    is_tracked,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.objects import annotated_number

FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED_FAILURES = "batch.kubernetes.io/job-index-ignored-failure-count"


class Match(NamedTuple):
    """The action of the rule that matches a pod, and the reason."""

    action: str
    why: str


def match_failure(job: Object, pod: Object) -> Match | None:
    """Returns the first rule that matches a failed pod."""
    policy = spec_of(job).get("podFailurePolicy") or {}
    for number, rule in enumerate(policy.get("rules") or ()):
        why = _match_exit_code(rule.get("onExitCodes"), pod) or _match_condition(rule.get("onPodConditions"), pod)
        if why:
            return Match(rule["action"], f"{why} matching {rule['action']} rule at index {number}")
    return None


def _match_exit_code(wanted: dict[str, Any] | None, pod: Object) -> str | None:
    if not wanted:
        return None
    status = status_of(pod)
    for container in [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]:
        code = ((container.get("state") or {}).get("terminated") or {}).get("exitCode", 0)
        if not code or wanted.get("containerName", container["name"]) != container["name"]:
            continue  # containers that succeeded never match
        if (code in wanted["values"]) == (wanted["operator"] == "In"):
            return f"Container {container['name']} for pod {_full_name(pod)} failed with exit code {code}"
    return None


def _match_condition(patterns: Sequence[dict[str, Any]] | None, pod: Object) -> str | None:
    found = {(one.get("type"), one.get("status")) for one in status_of(pod).get("conditions") or ()}
    for pattern in patterns or ():
        if (pattern["type"], pattern.get("status", "True")) in found:
            return f"Pod {_full_name(pod)} has condition {pattern['type']}"
    return None


def _full_name(pod: Object) -> str:
    return f"{objects.namespace(pod)}/{objects.name(pod)}"


def why_job_fails(job: Object, pods: Sequence[Object]) -> str | None:
    """Returns the reason if a failed pod matches a rule with the action FailJob."""
    matches = (match_failure(job, pod) for pod in pods if finished_as(job, pod) == "failed")
    return next((match.why for match in matches if match is not None and match.action == "FailJob"), None)


def ignored_pods(job: Object, pods: Sequence[Object]) -> frozenset[str]:
    """Returns the uids of the pods whose failure does not count."""
    if not spec_of(job).get("podFailurePolicy"):
        return frozenset()
    return frozenset(objects.uid(pod) for pod in pods if is_tracked(pod) and _is_ignored(job, pod))


def _is_ignored(job: Object, pod: Object) -> bool:
    match = match_failure(job, pod)
    return match is not None and match.action == "Ignore"


# Limits for each index.


def failed_indexes(job: Object, pods: Sequence[Object]) -> Indexes:
    """Returns the indexes that have failed for good. It is empty for Jobs without `backoffLimitPerIndex`.

    The pods that a failed Job deletes do not fail their indexes.
    """
    spec = spec_of(job)
    limit = spec.get("backoffLimitPerIndex")
    if limit is None:
        return Indexes()
    new = []
    for index, pod in [] if is_condition_true(job, "FailureTarget") else _find_new_failures(job, pods):
        match = match_failure(job, pod)
        action = "Count" if match is None else match.action
        if action == "FailIndex" or (action != "Ignore" and _count(pod, FAILURES) >= limit):
            new.append(index)
    return (Indexes.parse(status_of(job).get("failedIndexes") or "") | Indexes.of(new)).keep_below(spec["completions"])


def find_predecessors(job: Object, pods: Sequence[Object], ended: Indexes) -> dict[int, Object]:
    """Returns the last failed pod of each index that waits for its next pod, if the Job has `backoffLimitPerIndex`.

    `ended` contains the indexes that need no further pod.
    """
    if spec_of(job).get("backoffLimitPerIndex") is None:
        return {}
    served = ended | Indexes.of(completion_index(pod) for pod in pods if objects.is_pod_active(pod))
    waiting = [(index, pod) for index, pod in _find_new_failures(job, pods) if index not in served]
    return dict(sorted(waiting, key=lambda pair: (_count_attempts(pair[1]), find_end(pair[1]))))


def count_failures(job: Object, predecessor: Object | None) -> dict[str, str]:
    """Returns the annotations with the numbers of earlier failures for the next pod of an index."""
    if spec_of(job).get("backoffLimitPerIndex") is None:
        return {}
    if predecessor is None:
        return {FAILURES: "0"}
    is_ignored = _is_ignored(job, predecessor)
    ignored = _count(predecessor, IGNORED_FAILURES) + is_ignored
    return {
        FAILURES: str(_count(predecessor, FAILURES) + (not is_ignored)),
        **({IGNORED_FAILURES: str(ignored)} if ignored else {}),
    }


def index_wait_s(predecessor: Object, now: datetime) -> float:
    """Returns the remaining delay before the next pod of an index, or 0."""
    return compute_wait_s(_count_attempts(predecessor), find_end(predecessor), now)


def _find_new_failures(job: Object, pods: Sequence[Object]) -> list[tuple[int, Object]]:
    """Returns the failed pods that still have their finalizer, with their indexes."""
    failed = (pod for pod in pods if is_tracked(pod) and finished_as(job, pod) == "failed")
    return [
        (index, pod) for pod in failed if (index := completion_index(pod)) is not None and has_valid_index(job, pod)
    ]


def _count_attempts(pod: Object) -> int:
    return _count(pod, FAILURES) + _count(pod, IGNORED_FAILURES) + 1


def _count(pod: Object, annotation: str) -> int:
    return annotated_number(pod, annotation) or 0


# Success.


def match_success(job: Object, succeeded: Indexes) -> int | None:
    """Returns the number of the first rule of `successPolicy` that the succeeded indexes fulfill."""
    policy = spec_of(job).get("successPolicy") or {}
    for number, rule in enumerate(policy.get("rules") or ()):
        text, count = rule.get("succeededIndexes"), rule.get("succeededCount")
        chosen = Indexes.parse(text or "")
        needed = count if count is not None else len(chosen)
        reached = len(chosen) - len(chosen - succeeded)
        if (len(succeeded) if text is None else reached) >= needed:
            return number
    return None
