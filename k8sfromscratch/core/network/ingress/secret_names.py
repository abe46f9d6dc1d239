"""Lists the Secrets that Ingresses and Gateways use.

The Ingress controller reads exactly these Secrets, and the apiserver allows it to read no others.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.core.network.ingress.annotations import PREFIX
from k8sfromscratch.core.network.ingress.references import Reference, is_permitted

AUTH_SECRET = f"{PREFIX}auth-secret"

SecretName = tuple[str, str]
"""Namespace and name. The name is the text of a user, and may be empty or not valid."""


def list_ingress_secrets(ingress: Object) -> Iterator[SecretName]:
    """Yields the Secrets with certificates and with users. All are in the namespace of the Ingress."""
    own = ingress["metadata"]["namespace"]
    for entry in spec_of(ingress).get("tls") or ():
        yield own, entry.get("secretName") or ""
    namespace, _, name = annotations_of(ingress).get(AUTH_SECRET, "").strip().rpartition("/")
    if name and namespace in ("", own):
        yield own, name


def list_gateway_secrets(gateway: Object, grants: Sequence[Object]) -> Iterator[SecretName]:
    """Yields the Secrets with certificates. Omits those of other namespaces that no ReferenceGrant permits."""
    own = gateway["metadata"]["namespace"]
    for listener in spec_of(gateway).get("listeners") or ():
        for ref in (listener.get("tls") or {}).get("certificateRefs") or ():
            reference = Reference("Gateway", own, "Secret", ref.get("namespace") or own, ref.get("name") or "")
            if not ref.get("group") and (ref.get("kind") or "Secret") == "Secret" and is_permitted(reference, grants):
                yield reference.namespace, reference.name
