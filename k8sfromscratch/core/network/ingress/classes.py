"""Selects the Ingresses that a controller serves, by their IngressClass."""

from collections.abc import Iterable

from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of

CONTROLLER_CLASS = "k8s.io/ingress-nginx"
"""`spec.controller` of the classes that our controller serves by default."""
OLD_ANNOTATION = "kubernetes.io/ingress.class"
"""Names the class in manifests from before `spec.ingressClassName`."""


def select_ingresses(ingresses: Iterable[Object], classes: Iterable[Object], controller: str) -> list[Object]:
    """Returns the Ingresses with a class of this controller.

    The apiserver sets the default class of a new Ingress. Those that are older than the default class have none; they
    belong to the controller of the default class, too.
    """
    own = {c["metadata"]["name"]: c for c in classes if spec_of(c).get("controller") == controller}
    has_default = any(annotations_of(c).get(DEFAULT_INGRESS_CLASS) == "true" for c in own.values())

    def is_own(ingress: Object) -> bool:
        annotations = annotations_of(ingress)
        name = spec_of(ingress).get("ingressClassName") or annotations.get(OLD_ANNOTATION)
        return name in own if name else has_default

    return [i for i in ingresses if not is_deleting(i) and is_own(i)]
