"""Allows the Ingress controller to read the Secrets that Ingresses and Gateways use, and no others.

The controller runs on workers, so each worker can get its token. Upstream's RBAC can only grant all Secrets or fixed
names. A role with the verb `read-for-ingress` for `secrets` allows get, list and watch of a single Secret while an
Ingress or a Gateway uses it. Roles with all verbs gain nothing, because they can already read the Secrets.
"""

from collections.abc import Sequence

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import INGRESSES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.decisions.authz.rbac import RbacAuthorizer
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.identity.access import Attributes
from k8sfromscratch.core.network.ingress.references import GATEWAYS, GRANTS, OLD_GRANTS
from k8sfromscratch.core.network.ingress.secret_names import list_gateway_secrets, list_ingress_secrets

VERB = "read-for-ingress"


def is_read_for_ingress(a: Attributes, rbac: RbacAuthorizer, view: CachedView) -> bool:
    """Returns whether the request reads one Secret that is in use, and its user has the verb for it."""
    if (a.group, a.resource, a.subresource) != ("", "secrets", "") or a.verb not in ("get", "list", "watch"):
        return False
    if not a.namespace or not a.name or not rbac.authorize(a._replace(verb=VERB), view).allowed:
        return False
    wanted = a.namespace, a.name
    if any(wanted in list_ingress_secrets(ingress) for ingress in _list(view, INGRESSES, a.namespace)):
        return True
    grants = _list(view, GRANTS, a.namespace) or _list(view, OLD_GRANTS, a.namespace)
    gateways = _list(view, GATEWAYS, None if grants else a.namespace)
    return any(wanted in list_gateway_secrets(gateway, grants) for gateway in gateways)


def _list(view: CachedView, resource: Resource, namespace: str | None) -> Sequence[Object]:
    try:
        return view.list(resource, namespace)
    except NotFound:
        return ()  # the definitions of the Gateway API are optional
