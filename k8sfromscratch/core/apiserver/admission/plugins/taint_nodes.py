"""TaintNodesByCondition: adds a taint to new nodes, so that they receive no pods yet.

The node lifecycle controller removes the taint when the node is ready.

Source: plugin/pkg/admission/nodetaint.
"""

from k8sfromscratch.api.registry import NODES
from k8sfromscratch.core.apiserver.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}


class TaintNodesByCondition(Plugin):
    name = "TaintNodesByCondition"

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
