"""Admission plugins for the taints and labels of nodes: TaintNodesByCondition and PodTopologyLabels.

Source: plugin/pkg/admission/nodetaint and podtopologylabels.
"""

from k8sfromscratch.api.objects import labels_of, metadata_of, spec_of
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
TOPOLOGY_LABELS = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")


class TaintNodesByCondition(Plugin):
    """Taints new nodes, so that they receive no pods. The node lifecycle controller removes the taint of a ready node."""

    name = "TaintNodesByCondition"
    resources = (NODES,)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if not request.creates(NODES):
            return
        assert request.obj is not None
        spec = request.obj.setdefault("spec", {})
        taints = spec.get("taints") or []
        if not any(
            taint.get("key") == NOT_READY["key"] and taint.get("effect") == NOT_READY["effect"] for taint in taints
        ):
            spec["taints"] = [*taints, dict(NOT_READY)]


class PodTopologyLabels(Plugin):
    """Copies the region and zone of a node to a Binding, or to a pod that is created with `nodeName` (KEP-4742).

    The apiserver stores the labels of a Binding together with `nodeName`, so the downward API has them from the start.
    """

    name = "PodTopologyLabels"
    resources = (PODS,)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        name = _find_node_name(request)
        if not name or (node := view.get(NODES, name)) is None:
            return
        labels, obj = labels_of(node), request.obj
        assert obj is not None
        if topology := {key: labels[key] for key in TOPOLOGY_LABELS if key in labels}:
            obj["metadata"] = metadata_of(obj)
            obj["metadata"]["labels"] = {**labels_of(obj), **topology}


def _find_node_name(request: AdmissionRequest) -> str:
    """Returns the node to which the request assigns a pod, or "". Upstream ignores a target without a kind."""
    obj = request.obj or {}
    if request.subresource == "binding":
        target = obj.get("target") or {}
        return str(target.get("name") or "") if target.get("kind") == "Node" else ""
    return str(spec_of(obj).get("nodeName") or "") if request.creates(PODS) else ""
