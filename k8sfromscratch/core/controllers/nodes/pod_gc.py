"""Pod garbage collector: deletes pods that no kubelet or controller will delete.

These are finished pods beyond a threshold, pods of nodes that no longer exist, pods that were deleted before they got a
node, and terminating pods on nodes with the out-of-service taint. Only finished pods get a grace period, since the
others have no kubelet that could confirm the deletion.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.nodes import taints
from k8sfromscratch.core.controllers.nodes.taint_eviction import add_disruption_condition
from k8sfromscratch.core.controllers.plan import Delete, Plan, Together, Write

PERIOD_S = 20.0
QUARANTINE_S = 40.0
"""How long a node must be missing before its pods are deleted. It may be created again with the same name."""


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
        reason = _orphan_reason(pod, nodes, gone)
        if reason is not None:
            orphan_uids.add(objects.uid(pod))
            if not is_terminal(pod):
                patches.append(add_disruption_condition(pod, "DeletionByPodGC", reason, now, phase="Failed"))
            deletions.append(
                Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod), grace_period_s=0)
            )
    if terminated_threshold > 0:
        finished = [pod for pod in pods if is_terminal(pod) and objects.uid(pod) not in orphan_uids]
        surplus = objects.sort_by_age(finished)[: max(len(finished) - terminated_threshold, 0)]
        deletions += [Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod)) for pod in surplus]
    if not deletions:
        return Plan(requeue_after_s=PERIOD_S)
    # A request that always fails for one pod must not prevent those for the pods of other namespaces.
    return Plan((Together(tuple(patches)),), lambda _: (Together(tuple(deletions)),), requeue_after_s=PERIOD_S)


def _orphan_reason(pod: Object, nodes: Mapping[str, Object], gone: Collection[str]) -> str | None:
    node_name = spec_of(pod).get("nodeName")
    if not node_name:
        return "PodGC: pod was being deleted and never scheduled" if is_deleting(pod) else None
    if node_name in gone:
        return "PodGC: node no longer exists"
    node = nodes.get(node_name)
    if (
        node is not None
        and is_deleting(pod)
        and taints.has_out_of_service(node)
        and taints.ready_taint(node) is not None
    ):
        return "PodGC: node is out of service"
    return None
