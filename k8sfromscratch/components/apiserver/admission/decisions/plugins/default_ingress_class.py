"""DefaultIngressClass: sets the default class of an Ingress without a class.

Source: plugin/pkg/admission/network/defaultingressclass.
"""

from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.api.registry import INGRESS_CLASSES, INGRESSES
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.newest_default import find_newest_default
from k8sfromscratch.core.view import View

CLASS_ANNOTATION = "kubernetes.io/ingress.class"
"""The deprecated annotation for the class. It cannot be combined with the field."""


class DefaultIngressClass(Plugin):
    name = "DefaultIngressClass"
    resources = (INGRESSES,)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if not request.creates(INGRESSES):
            return
        assert request.obj is not None
        ingress, spec = request.obj, request.obj.setdefault("spec", {})
        if spec.get("ingressClassName") is not None or CLASS_ANNOTATION in annotations_of(ingress):
            return
        default = find_newest_default(view.list(INGRESS_CLASSES), (DEFAULT_INGRESS_CLASS,))
        if default is not None:
            spec["ingressClassName"] = default["metadata"]["name"]
