"""The Node authorizer: allows a kubelet to read what its own pods need, and to update its own Node and Lease.

Authorization does not see the bodies of requests. The Node authorizer therefore allows each create, and the admission
plugin NodeRestriction checks the object.

It never denies a request. The following authorizers decide about requests that it does not allow.

Source: plugin/pkg/auth/authorizer/node.
"""

from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.api.registry import LEASE_NAMESPACE, POD_CERTIFICATE_REQUESTS, RESOURCE_SLICES
from k8sfromscratch.api.selectors.fields import find_required
from k8sfromscratch.components.apiserver.decisions.authz.node_graph import NodeGraph
from k8sfromscratch.components.apiserver.decisions.authz.rules import Rule
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo

NODE_USER_PREFIX = "system:node:"
NODES_GROUP = "system:nodes"

_ALLOWED = Decision(True)
_OWN_VERBS = frozenset({"get", "create", "update", "patch", "delete"})


def _build_rule(verbs: str, group: str, *resources: str) -> Rule:
    return Rule(frozenset(verbs.split()), frozenset({group}), frozenset(resources))


NODE_RULES: tuple[Rule, ...] = (
    _build_rule("create", "authentication.k8s.io", "tokenreviews"),
    _build_rule("create", "authorization.k8s.io", "subjectaccessreviews", "localsubjectaccessreviews"),
    _build_rule("get list watch", "", "services"),
    _build_rule("create update patch", "", "events"),
    _build_rule("create update patch", "events.k8s.io", "events"),
    _build_rule("create get list watch", "certificates.k8s.io", "certificatesigningrequests"),
    _build_rule("get list watch", "certificates.k8s.io", "clustertrustbundles"),
    _build_rule("get list watch", "storage.k8s.io", "csidrivers"),
    _build_rule("get list watch", "node.k8s.io", "runtimeclasses"),
)
"""The rules that are equal for all nodes.

The ClusterRole system:node shows these and the requests that NodeAuthorizer allows. It has no binding.
"""


def find_node_name(user: UserInfo) -> str | None:
    """Returns the name of the node that the user belongs to, or None if the user is not a kubelet."""
    if not user.name.startswith(NODE_USER_PREFIX) or NODES_GROUP not in user.groups:
        return None
    return user.name.removeprefix(NODE_USER_PREFIX) or None


class NodeAuthorizer:
    def __init__(self) -> None:
        self._graph = NodeGraph()

    def authorize(self, a: Attributes, view: CachedView) -> Decision:
        node = find_node_name(a.user)
        if node is None:
            return _deny("")
        if not a.is_resource:
            return _deny("")
        match a.group, a.resource:
            case "", "secrets" | "configmaps":
                return self._authorize_read(node, a, view)
            case "", "persistentvolumeclaims" if a.subresource == "status":
                return (
                    self._authorize_related(node, a, view)
                    if a.verb in ("update", "patch")
                    else _deny("can only update the status of this type")
                )
            case (
                ("", "persistentvolumeclaims" | "persistentvolumes")
                | ("resource.k8s.io", "resourceclaims")
                | ("storage.k8s.io", "volumeattachments")
            ):
                return self._authorize_get(node, a, view)
            case "", "serviceaccounts":
                return self._authorize_account(node, a, view)
            case "", "pods":
                return self._authorize_pod(node, a, view)
            case "", "nodes":
                return _authorize_node(node, a)
            case "certificates.k8s.io", "podcertificaterequests":
                return _authorize_certificate_request(node, a, view)
            case "resource.k8s.io", "resourceslices":
                return _authorize_slice(node, a, view)
            case ("coordination.k8s.io", "leases") | ("storage.k8s.io", "csinodes"):
                return _authorize_own_object(node, a)
        return _ALLOWED if any(rule.allows(a) for rule in NODE_RULES) else _deny("")

    def _authorize_read(self, node: str, a: Attributes, view: CachedView) -> Decision:
        if a.verb not in ("get", "list", "watch"):
            return _deny("can only read resources of this type")
        if a.subresource:
            return _deny("cannot read subresource")
        if not a.namespace:
            return _deny("can only read namespaced object of this type")
        return self._authorize_related(node, a, view)

    def _authorize_get(self, node: str, a: Attributes, view: CachedView) -> Decision:
        if a.verb != "get":
            return _deny("can only get individual resources of this type")
        if a.subresource:
            return _deny("cannot get subresource")
        return self._authorize_related(node, a, view)

    def _authorize_account(self, node: str, a: Attributes, view: CachedView) -> Decision:
        if a.verb == "get" and not a.subresource:
            return self._authorize_related(node, a, view)
        if a.verb != "create" or a.subresource != "token":
            return _deny("can only get service accounts and create tokens of them")
        return self._authorize_related(node, a, view)

    def _authorize_pod(self, node: str, a: Attributes, view: CachedView) -> Decision:
        if a.subresource == "status":
            return _ALLOWED if a.verb in ("update", "patch") else _deny("can only update the status of pods")
        if a.subresource == "eviction":
            return _ALLOWED if a.verb == "create" else _deny("can only create evictions of pods")
        if a.subresource:
            return _deny("cannot use this subresource of pods")
        if a.verb in ("create", "delete"):
            return _ALLOWED
        if a.verb in ("list", "watch") and _selects_node(a, node):
            return _ALLOWED
        if a.verb not in ("get", "list", "watch"):
            return _deny("can only get, list, watch, create and delete pods")
        if not a.name:
            return _deny("can only list/watch pods with spec.nodeName field selector")
        self._graph.follow(view)
        return _ALLOWED if self._graph.runs(node, a.namespace, a.name) else _deny_unrelated(node)

    def _authorize_related(self, node: str, a: Attributes, view: CachedView) -> Decision:
        if not a.name:
            return _deny("No Object name found")
        self._graph.follow(view)
        return _ALLOWED if self._graph.needs(node, a.resource, a.namespace, a.name) else _deny_unrelated(node)


def _authorize_node(node: str, a: Attributes) -> Decision:
    if a.subresource not in ("", "status"):
        return _deny("cannot use this subresource of nodes")
    if a.verb in ("create", "update", "patch"):
        return _ALLOWED
    if a.verb not in ("get", "list", "watch") or a.subresource:
        return _deny("can only get, list, watch, create, update and patch nodes")
    return _ALLOWED if a.name == node else _deny(f"node '{node}' cannot read '{a.name}', only its own Node object")


def _authorize_certificate_request(node: str, a: Attributes, view: CachedView) -> Decision:
    """Allows a kubelet to create requests, and to read those of its node. NodeRestriction checks new ones."""
    if a.subresource:
        return _deny("cannot use this subresource of pod certificate requests")
    if a.verb == "create":
        return _ALLOWED
    if a.verb not in ("get", "list", "watch"):
        return _deny("can only create, get, list and watch pod certificate requests")
    if _selects_node(a, node):
        return _ALLOWED
    if not a.name:
        return _deny("can only list/watch pod certificate requests with spec.nodeName field selector")
    request = view.get(POD_CERTIFICATE_REQUESTS, a.name, a.namespace)
    is_own = request is not None and spec_of(request).get("nodeName") == node
    return _ALLOWED if is_own else _deny_unrelated(node)


def _authorize_slice(node: str, a: Attributes, view: CachedView) -> Decision:
    """Allows all requests for the ResourceSlices of the node. NodeRestriction checks new ones."""
    if a.subresource:
        return _deny("cannot authorize ResourceSlice subresources")
    if a.verb == "create":
        return _ALLOWED
    if a.verb in ("list", "watch", "deletecollection"):
        if _selects_node(a, node):
            return _ALLOWED
        return _deny("can only list/watch/deletecollection resourceslices with nodeName field selector")
    if a.verb not in _OWN_VERBS:
        return _deny("cannot use this verb for a ResourceSlice")
    resource_slice = view.get(RESOURCE_SLICES, a.name)
    is_own = resource_slice is not None and spec_of(resource_slice).get("nodeName") == node
    return _ALLOWED if is_own else _deny_unrelated(node)


def _authorize_own_object(node: str, a: Attributes) -> Decision:
    """Leases and CSINodes: allows requests for the object with the node's name.

    The name of a new object is in its body, where NodeRestriction checks it.
    """
    if a.verb not in _OWN_VERBS or a.subresource:
        return _deny(f"can only get, create, update, patch, or delete {a.resource} of its own")
    if a.resource == "leases" and a.namespace != LEASE_NAMESPACE:
        return _deny(f'can only access leases in the "{LEASE_NAMESPACE}" system namespace')
    if a.verb != "create" and a.name != node:
        return _deny(f"can only access {a.resource} with the same name as the requesting node")
    return _ALLOWED


def _selects_node(a: Attributes, node: str) -> bool:
    return find_required(a.field_selector, "spec.nodeName") == node


def _deny_unrelated(node: str) -> Decision:
    return _deny(f"no relationship found between node '{node}' and this object")


def _deny(reason: str) -> Decision:
    return Decision(False, reason)
