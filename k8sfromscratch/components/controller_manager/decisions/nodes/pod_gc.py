"""Pod garbage collector: deletes pods that no kubelet or controller will delete.

These are finished pods beyond a threshold, pods of nodes that no longer exist, pods that were deleted before they got a
node, and terminating pods on nodes with the out-of-service taint. Only finished pods get a grace period, since the
others have no kubelet that could confirm the deletion.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.components.controller_manager.decisions.nodes import taints
from k8sfromscratch.components.controller_manager.decisions.nodes.taint_eviction import (
    add_disruption_condition,
    patch_status,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Delete, Patch, Plan, Together, Write

PERIOD_S = 20.0
QUARANTINE_S = 40.0
"""How long a node must be missing before its pods are deleted. It may be created again with the same name."""

FINISHED, TERMINATING = "finished", "terminating"


def plan(
    pods: Sequence[Object],
    nodes: Mapping[str, Object],
    gone: Collection[str],
    now: datetime,
    *,
    terminated_threshold: int,
) -> Plan:
    """Returns the pods to delete.

    `gone` contains the names of nodes that a live read did not find after the quarantine.
    """
    patches: list[Write] = []
    deletions: list[Write] = []
    orphan_uids: set[str] = set()
    for pod in pods:
        is_lost = spec_of(pod).get("nodeName") in gone
        if is_lost or _is_stuck(pod, nodes):
            orphan_uids.add(objects.uid(pod))
            if not is_terminal(pod):
                patches.append(_mark_failed(pod, is_lost, now))
            deletions.append(
                Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), grace_period_s=0)
            )
    if terminated_threshold > 0:
        finished = [pod for pod in pods if is_terminal(pod) and objects.uid(pod) not in orphan_uids]
        evicted_first = sorted(objects.sort_by_age(finished), key=lambda pod: status_of(pod).get("reason") != "Evicted")
        surplus = evicted_first[: max(len(finished) - terminated_threshold, 0)]
        deletions += [Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod)) for pod in surplus]
    if not deletions:
        return Plan(requeue_after_s=PERIOD_S)
    # A request that always fails for one pod must not prevent those for the pods of other namespaces.
    return Plan((Together(tuple(patches)),), lambda _: (Together(tuple(deletions)),), requeue_after_s=PERIOD_S)


def find_state(pod: Object) -> str:
    """Returns FINISHED, TERMINATING, or an empty string for a pod that `plan` deletes only if its node is gone."""
    return TERMINATING if is_deleting(pod) else FINISHED if is_terminal(pod) else ""


def _is_stuck(pod: Object, nodes: Mapping[str, Object]) -> bool:
    """Returns whether the pod is being deleted, and has no node or one that is out of service."""
    if not is_deleting(pod):
        return False
    node_name = spec_of(pod).get("nodeName")
    if not node_name:
        return True
    node = nodes.get(node_name)
    return node is not None and taints.has_out_of_service(node) and not is_condition_true(node, "Ready")


def _mark_failed(pod: Object, is_lost: bool, now: datetime) -> Patch:
    """Sets the phase Failed. Only the loss of its node is a disruption; a user has deleted the other pods."""
    status = {"phase": "Failed", "observedGeneration": pod["metadata"].get("generation")}
    if is_lost:
        return add_disruption_condition(pod, "DeletionByPodGC", "PodGC: node no longer exists", now, **status)
    return patch_status(pod, status)
