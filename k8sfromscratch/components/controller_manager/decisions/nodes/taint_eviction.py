"""Taint eviction: deletes pods that do not tolerate a NoExecute taint of their node, or whose `tolerationSeconds` have
passed.

The time counts from when the controller first planned the pod's eviction, and not from the taint's `timeAdded`. So after
an outage of the control plane, nodes have the whole time to report again.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from k8sfromscratch.api.conditions import build_pod_condition, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, key_of, spec_of, status_of
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.times import seconds_until
from k8sfromscratch.components.controller_manager.decisions.nodes import taints
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, Emit, Patch, Plan, earliest
from k8sfromscratch.core.pods.tolerations import find_tolerations


def plan(
    pod: Object | None, node: Object | None, noticed_at: datetime, now: datetime, *, is_early: bool = False
) -> Plan:
    """`is_early` ignores the toleration of the taint `unreachable`; see `agreement`."""
    if pod is None or node is None or is_deleting(pod):
        return NOTHING
    found = taints.no_execute_taints(node)
    left_s = earliest(*(_eviction_in_s(pod, taint, noticed_at, now) for taint in found))
    if is_early and any(taint["key"] == taints.UNREACHABLE for taint in found):
        left_s = 0
    if left_s is None:
        return NOTHING
    if left_s > 0:
        return Plan(requeue_after_s=left_s)
    space, name = objects.namespace(pod), objects.name(pod)
    note = Emit(pod, "Normal", "TaintManagerEviction", f"Marking for deletion Pod {space}/{name}")
    reason = add_disruption_condition(
        pod, "DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint", now
    )
    return Plan((note, reason, Delete(PODS, space, name, objects.uid(pod))))


def report_cancellation(pod: Object) -> Emit:
    """Reports that a pod's eviction is no longer planned for a later time."""
    return Emit(pod, "Normal", "TaintManagerEviction", f"Cancelling deletion of Pod {key_of(pod)}")


def _eviction_in_s(pod: Object, taint: Mapping[str, Any], noticed_at: datetime, now: datetime) -> float | None:
    """Returns the seconds until this taint evicts the pod, or None if the pod tolerates it without a limit."""
    toleration = next(iter(find_tolerations(spec_of(pod).get("tolerations") or (), taint)), None)
    if toleration is None:
        return seconds_until(noticed_at, now)
    seconds = toleration.get("tolerationSeconds")
    return None if seconds is None else seconds_until(noticed_at, now) + max(seconds, 0)


def add_disruption_condition(pod: Object, reason: str, message: str, now: datetime, **status: Any) -> Patch:
    """Adds the condition DisruptionTarget to the pod, with the reason for its deletion."""
    target = build_pod_condition(pod, "DisruptionTarget", "True", now, reason=reason, message=message)
    conditions = with_condition(status_of(pod).get("conditions") or (), target)
    return patch_status(pod, {**status, "conditions": conditions})


def patch_status(pod: Object, status: Object) -> Patch:
    patch = {"metadata": {"uid": objects.uid(pod)}, "status": status}
    return Patch(
        PODS, objects.namespace(pod), objects.name(pod), patch, subresource="status", ignore=frozenset({"NotFound"})
    )
