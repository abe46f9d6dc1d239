"""Decides on which nodes a DaemonSet's pods run, and builds the pod for a given node."""

from typing import Any

from k8sfromscratch.api.objects import TEMPLATE_GENERATION, Object, annotations_of, labels_of, spec_of
from k8sfromscratch.api.registry import DAEMON_SETS
from k8sfromscratch.components.controller_manager.decisions.nodes import taints
from k8sfromscratch.components.controller_manager.decisions.workloads.history import REVISION_HASH
from k8sfromscratch.core import objects
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.pods.node_selection import is_selected_by_pod
from k8sfromscratch.core.pods.tolerations import find_tolerations

_TOLERATED: tuple[tuple[str, str], ...] = (
    (taints.NOT_READY, "NoExecute"),
    (taints.UNREACHABLE, "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    (taints.UNSCHEDULABLE, "NoSchedule"),
)
"""Taints that every daemon pod tolerates. Daemons also run on nodes with problems, because they often repair the node.
"""
_TOLERATED_ON_HOST_NETWORK = (("node.kubernetes.io/network-unavailable", "NoSchedule"),)


def tolerations(daemon_set: Object) -> list[dict[str, Any]]:
    """Returns the tolerations of the template and those of every daemon pod.

    If the template limits one of the latter with `tolerationSeconds`, the limit is dropped.
    """
    spec = spec_of(spec_of(daemon_set)["template"])
    found = list(spec.get("tolerations") or ())
    for key, effect in _TOLERATED + (_TOLERATED_ON_HOST_NETWORK if spec.get("hostNetwork") else ()):
        default = {"key": key, "operator": "Exists", "effect": effect}
        if default not in found:
            found = [default if default.items() <= toleration.items() else toleration for toleration in found]
            found += [] if default in found else [default]
    return found


def should_run(daemon_set: Object, node: Object) -> tuple[bool, bool]:
    """Returns two booleans: whether a new pod may start on the node, and whether an existing pod may stay.

    A NoSchedule taint prevents new pods only. A NoExecute taint also ends existing pods.
    """
    spec = spec_of(spec_of(daemon_set)["template"])
    if spec.get("nodeName") and spec["nodeName"] != objects.name(node):
        return False, False
    if not is_selected_by_pod(node, spec):
        return False, False
    tolerated = tolerations(daemon_set)
    untolerated = [
        taint
        for taint in taints.taints_of(node)
        if taint["effect"] in ("NoSchedule", "NoExecute") and not find_tolerations(tolerated, taint)
    ]
    return not untolerated, not any(taint["effect"] == "NoExecute" for taint in untolerated)


def node_name_of(pod: Object) -> str:
    """Returns the name of the node on which a daemon pod runs, or to which its affinity assigns it."""
    spec = spec_of(pod)
    if spec.get("nodeName"):
        return str(spec["nodeName"])
    required = ((spec.get("affinity") or {}).get("nodeAffinity") or {}).get(
        "requiredDuringSchedulingIgnoredDuringExecution"
    ) or {}
    for term in required.get("nodeSelectorTerms") or ():
        for field in term.get("matchFields") or ():
            if field["key"] == "metadata.name" and field["operator"] == "In" and len(field["values"]) == 1:
                return str(field["values"][0])
    return ""


def build_daemon_pod(daemon_set: Object, node_name: str, digest: str) -> Object:
    """Builds a pod from the template that the scheduler can place only on the given node.

    The node affinity of the template is replaced, since `should_run` has already checked it.
    """
    pod = objects.pod_from_template(spec_of(daemon_set)["template"], DAEMON_SETS, daemon_set)
    pod["metadata"]["labels"] = {**labels_of(pod), REVISION_HASH: digest}
    if generation := annotations_of(daemon_set).get(TEMPLATE_GENERATION):  # only the hash decides about an update
        pod["metadata"]["labels"]["pod-template-generation"] = generation
    field = {"key": "metadata.name", "operator": "In", "values": [node_name]}
    affinity = copy_object(pod["spec"].get("affinity") or {})
    by_node = affinity.setdefault("nodeAffinity", {})
    by_node["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": [{"matchFields": [field]}]}
    pod["spec"] |= {"affinity": affinity, "tolerations": tolerations(daemon_set)}
    return pod
