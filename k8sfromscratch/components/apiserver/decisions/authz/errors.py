"""Converts denied decisions to Forbidden errors. The messages are those of upstream, because tools search for them."""

from k8sfromscratch.api.errors import Forbidden, forbidden
from k8sfromscratch.core.identity.access import Attributes, Decision


def build_forbidden(a: Attributes, decision: Decision) -> Forbidden:
    """Returns the error for a denied request, for example:

    pods "x" is forbidden: User "ann" cannot get resource "pods" in API group "" in the namespace "default"
    """
    reason = f": {decision.reason}" if decision.reason else ""
    if not a.is_resource:
        return Forbidden(f'forbidden: User "{a.user.name}" cannot {a.verb} path "{a.path}"{reason}')
    resource = f"{a.resource}/{a.subresource}" if a.subresource else a.resource
    scope = f'in the namespace "{a.namespace}"' if a.namespace else "at the cluster scope"
    return forbidden(
        a.resource,
        a.name,
        a.group,
        f'User "{a.user.name}" cannot {a.verb} resource "{resource}" in API group "{a.group}" {scope}{reason}',
    )
