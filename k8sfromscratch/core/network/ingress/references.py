"""The names of the Gateway API, and references between namespaces, which the target's must permit with a ReferenceGrant."""

from collections.abc import Iterable
from dataclasses import dataclass

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource

GROUP = "gateway.networking.k8s.io"
CONTROLLER = "k8sfromscratch.io/gateway-controller"
"""`spec.controllerName` of our GatewayClasses."""
DEFAULT_CLASS = "nginx"
GATEWAY_CLASSES = Resource(GROUP, "v1", "GatewayClass", "gatewayclasses", namespaced=False)
GATEWAYS = Resource(GROUP, "v1", "Gateway", "gateways")
GRANTS = Resource(GROUP, "v1", "ReferenceGrant", "referencegrants")
OLD_GRANTS = Resource(GROUP, "v1beta1", "ReferenceGrant", "referencegrants")


@dataclass(frozen=True, slots=True)
class Reference:
    """A reference from an object of the Gateway API to a Secret or Service. Both are in the core group."""

    from_kind: str
    from_namespace: str
    kind: str
    namespace: str
    name: str


def describe_missing_grant(reference: Reference) -> str:
    return (
        f'no ReferenceGrant in the namespace "{reference.namespace}" permits the use of the {reference.kind}'
        f' "{reference.name}" by {reference.from_kind}s of the namespace "{reference.from_namespace}"'
    )


def is_permitted(reference: Reference, grants: Iterable[Object]) -> bool:
    """Returns whether the reference stays in its namespace, or a ReferenceGrant permits it."""
    if reference.from_namespace == reference.namespace:
        return True
    source = {"group": GROUP, "kind": reference.from_kind, "namespace": reference.from_namespace}
    return any(
        source in ({key: item.get(key) for key in source} for item in grant["spec"].get("from") or ())
        and any(
            not item.get("group") and item.get("kind") == reference.kind and item.get("name") in (None, reference.name)
            for item in grant["spec"].get("to") or ()
        )
        for grant in grants
        if grant["metadata"]["namespace"] == reference.namespace
    )
