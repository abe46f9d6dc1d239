"""Namespace controller: deletes the contents of a namespace that is being deleted, then removes its finalizer.

Pods are deleted first, because they need their Secrets and their service account until they end. Then all other objects
are deleted. The conditions of the namespace report what still exists. If a live read finds no objects, the plan removes
the finalizer `kubernetes`. After the last finalizer, the apiserver removes the namespace.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.api.conditions import find_condition, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import NAMESPACES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time, parse_time, seconds_until
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, DeleteCollection, Plan, Step, Together, Update

FINALIZER = "kubernetes"
AFTER_DELETION_S = 0.05
"""Delay before the check whether the deleted objects are gone. Most are gone at once."""
RETRY_S = 1.0
"""Minimum delay before the next check of objects that are being deleted."""
RETRY_S_MAX = 15.0
"""Maximum delay before the next check. Most pods end long before their grace period does."""

_CONDITIONS = {
    "NamespaceDeletionDiscoveryFailure": (
        "DiscoveryFailed",
        "ResourcesDiscovered",
        "All resources successfully discovered",
    ),
    "NamespaceDeletionGroupVersionParsingFailure": (
        "GroupVersionParsingFailed",
        "ParsedGroupVersions",
        "All legacy kube types successfully parsed",
    ),
    "NamespaceDeletionContentFailure": (
        "ContentDeletionFailed",
        "ContentDeleted",
        "All content successfully deleted, may be waiting on finalization",
    ),
    "NamespaceContentRemaining": (
        "SomeResourcesRemain",
        "ContentRemoved",
        "All content successfully removed",
    ),
    "NamespaceFinalizersRemaining": (
        "SomeFinalizersRemain",
        "ContentHasNoFinalizers",
        "All content-preserving finalizers finished",
    ),
}
"""The reason of a problem, and the reason and message without a problem, by the type of the condition."""


@record
class Content:
    """The objects of one resource that a live list returned. They contain at least their metadata."""

    resource: Resource
    objects: Sequence[Object]


def plan(
    namespace: Object | None,
    contents: Sequence[Content],
    undiscovered: Sequence[str],
    now: datetime,
    *,
    settle_s: float,
    unlisted: Sequence[str] = (),
) -> Plan:
    """Returns the next steps for a namespace.

    `contents` covers all namespaced resources. `undiscovered` contains each group version that could not be asked, and
    `unlisted` each resource that could not be listed, with its error. The finalizer is removed at the earliest
    `settle_s` after the deletion began: until then, another apiserver may still create objects, because it has not seen
    the deletion.
    """
    if namespace is None or not is_deleting(namespace):
        return NOTHING
    finalizers_left = spec_of(namespace).get("finalizers") or []
    if FINALIZER not in finalizers_left:
        return (
            NOTHING
            if finalizers_left
            else Plan((Delete(NAMESPACES, None, objects.name(namespace), objects.uid(namespace)),))
        )
    remaining = [content for content in contents if content.objects]
    deleted_at = parse_time(namespace["metadata"]["deletionTimestamp"])
    if not remaining and not undiscovered and not unlisted:
        settled_in_s = seconds_until(deleted_at + timedelta(seconds=settle_s), now)
        if settled_in_s > 0:
            return Plan(requeue_after_s=settled_in_s)
        spec = {
            **spec_of(namespace),
            "finalizers": [finalizer for finalizer in finalizers_left if finalizer != FINALIZER],
        }
        return Plan(
            (
                Update(
                    NAMESPACES,
                    objects.copy_with(namespace, spec=spec),
                    subresource="finalize",
                    ignore=frozenset({"NotFound"}),
                ),
            )
        )

    doomed = [content for content in select_next(contents) if any(not is_deleting(obj) for obj in content.objects)]
    deletions = tuple(DeleteCollection(content.resource, objects.name(namespace)) for content in doomed)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        if deletions and not failures and not undiscovered and not unlisted:
            return ()  # the objects may already be gone, so check again before reporting them
        return _update_status(namespace, remaining, undiscovered, (*unlisted, *failures), now)

    failing_s = (now - deleted_at).total_seconds() if undiscovered or unlisted else 0.0
    return Plan(
        (Together(deletions),) if deletions else (),
        conclude,
        requeue_after_s=AFTER_DELETION_S if deletions else _recheck_delay_s(remaining, failing_s, now),
    )


def select_next(contents: Sequence[Content]) -> list[Content]:
    """Returns the contents that must disappear next: the pods, or else all others."""
    remaining = [content for content in contents if content.objects]
    return [content for content in remaining if content.resource.group_resource == "pods"] or remaining


def _recheck_delay_s(remaining: Sequence[Content], failing_s: float, now: datetime) -> float:
    """Returns the delay before the next check: half of the longest remaining grace period, within the limits.

    It also grows with the time for which an API may have failed, because each such check reads all resources.
    """
    ends = [
        parse_time(obj["metadata"]["deletionTimestamp"])
        for content in remaining
        for obj in content.objects
        if is_deleting(obj)
    ]
    latest_s = max((seconds_until(end, now) for end in ends), default=0.0)
    return min(max(latest_s / 2, failing_s / 4, RETRY_S), RETRY_S_MAX)


def _update_status(
    namespace: Object, remaining: Sequence[Content], undiscovered: Sequence[str], failures: Sequence[str], now: datetime
) -> tuple[Step, ...]:
    """Returns the step that writes the phase and the conditions, if they have changed."""
    problems = _describe_problems(remaining, undiscovered, failures)
    conditions: list[dict[str, Any]] = list(status_of(namespace).get("conditions") or ())
    for kind in _CONDITIONS:
        wanted = _build_condition(kind, problems.get(kind, ""))
        present = find_condition(conditions, kind) or {}
        if any(present.get(field) != value for field, value in wanted.items()):
            conditions = with_condition(conditions, {"lastTransitionTime": format_time(now), **wanted})
    status = {**status_of(namespace), "phase": "Terminating", "conditions": conditions}
    if status == status_of(namespace):
        return ()
    return (
        Update(
            NAMESPACES,
            objects.copy_with(namespace, status=status),
            subresource="status",
            ignore=frozenset({"NotFound"}),
        ),
    )


def _describe_problems(
    remaining: Sequence[Content], undiscovered: Sequence[str], failures: Sequence[str]
) -> dict[str, str]:
    """Returns the message of each condition that has a problem."""
    problems = {}
    if undiscovered:
        problems["NamespaceDeletionDiscoveryFailure"] = (
            f"Discovery failed for some groups, {len(undiscovered)} failing: {', '.join(undiscovered)}"
        )
    if failures:
        problems["NamespaceDeletionContentFailure"] = (
            f"Failed to delete all resource types, {len(failures)} remaining: {', '.join(failures)}"
        )
    if remaining:
        counts = ", ".join(
            f"{content.resource.plural}.{content.resource.group} has {len(content.objects)} resource instances"
            for content in remaining
        )
        problems["NamespaceContentRemaining"] = f"Some resources are remaining: {counts}"
    finalizers = Counter(
        finalizer for content in remaining for obj in content.objects for finalizer in objects.finalizers(obj)
    )
    if finalizers:
        counts = ", ".join(
            f"{finalizer} in {count} resource instances" for finalizer, count in sorted(finalizers.items())
        )
        problems["NamespaceFinalizersRemaining"] = f"Some content in the namespace has finalizers remaining: {counts}"
    return problems


def _build_condition(kind: str, problem: str) -> Object:
    """Returns a condition without its time. The status `True` means that there is a problem."""
    problem_reason, success_reason, success_message = _CONDITIONS[kind]
    if problem:
        return {"type": kind, "status": "True", "reason": problem_reason, "message": problem}
    return {"type": kind, "status": "False", "reason": success_reason, "message": success_message}
