"""The routing tables: the forms of paths that exist, and the function for each (resource, subresource, verb).

All other paths of resources have the status 404, also if the user has the right that `requests.info` reads from them.

An entry with the name of a resource has priority over one with `*`. `ApiServerOptions.routes` adds the entries of other
packages: tokens, access reviews, exec.
"""

from collections.abc import Mapping

from k8sfromscratch.api import errors
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.requests.call import Route, Verb
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.verbs.component_statuses import ComponentStatuses
from k8sfromscratch.components.apiserver.verbs.deletes import Deletes
from k8sfromscratch.components.apiserver.verbs.reads import Reads
from k8sfromscratch.components.apiserver.verbs.subresources import Subresources
from k8sfromscratch.components.apiserver.verbs.watches import Watches
from k8sfromscratch.components.apiserver.verbs.writes import Writes

_COLLECTION = frozenset({"list", "watch", "create", "deletecollection"})
_OBJECT = frozenset({"get", "update", "patch", "delete"})
_SUBRESOURCE = _OBJECT | {"create", "options"}
_WATCH = frozenset({"watch"})

_CLUSTER_PATHS = {
    "RESOURCE": _COLLECTION,
    "RESOURCE/NAME": _OBJECT,
    "RESOURCE/NAME/SUBRESOURCE": _SUBRESOURCE,
    "RESOURCE/NAME/SUBRESOURCE/REST": _SUBRESOURCE,
    "watch/RESOURCE": _WATCH,
    "watch/RESOURCE/NAME": _WATCH,
}
"""The verbs of each form of a path, for cluster-scoped resources. Only the subresource `proxy` has a REST."""
_NAMESPACED_PATHS = {
    "RESOURCE": frozenset({"list", "watch"}),
    "namespaces/NAMESPACE/RESOURCE": _COLLECTION,
    "namespaces/NAMESPACE/RESOURCE/NAME": _OBJECT,
    "namespaces/NAMESPACE/RESOURCE/NAME/SUBRESOURCE": _SUBRESOURCE,
    "namespaces/NAMESPACE/RESOURCE/NAME/SUBRESOURCE/REST": _SUBRESOURCE,
    "watch/RESOURCE": _WATCH,
    "watch/namespaces/NAMESPACE/RESOURCE": _WATCH,
    "watch/namespaces/NAMESPACE/RESOURCE/NAME": _WATCH,
}


@record
class Verbs:
    reads: Reads
    watches: Watches
    writes: Writes
    deletes: Deletes
    subresources: Subresources
    component_statuses: ComponentStatuses


class Routes:
    def __init__(self, verbs: Verbs, additional: Mapping[Route, Verb]) -> None:
        reads, writes, deletes, subresources = verbs.reads, verbs.writes, verbs.deletes, verbs.subresources
        table: dict[Route, Verb] = {
            ("*", "", "get"): reads.get,
            ("*", "", "list"): reads.list_objects,
            ("*", "", "watch"): verbs.watches.watch,
            ("*", "", "create"): writes.create,
            ("*", "", "update"): writes.update,
            ("*", "", "patch"): writes.patch,
            ("*", "", "delete"): deletes.delete,
            ("*", "", "deletecollection"): deletes.delete_collection,
            ("componentstatuses", "", "get"): verbs.component_statuses.get,
            ("componentstatuses", "", "list"): verbs.component_statuses.list_objects,
            ("namespaces", "finalize", "update"): writes.update,
            ("pods", "binding", "create"): subresources.bind,
            ("bindings", "", "create"): subresources.bind_by_body,
            ("pods", "eviction", "create"): subresources.evict,
            ("*", "scale", "get"): subresources.get_scale,
            ("*", "scale", "update"): subresources.update_scale,
            ("*", "scale", "patch"): subresources.patch_scale,
        }
        # These subresources return the whole object. `strategies` limits the fields that they can change.
        for resource, subresource in (
            ("*", "status"),
            ("pods", "ephemeralcontainers"),
            ("pods", "resize"),
            ("certificatesigningrequests.certificates.k8s.io", "approval"),
        ):
            table[resource, subresource, "get"] = reads.get
            table[resource, subresource, "update"] = writes.update
            table[resource, subresource, "patch"] = writes.patch
        self._table = {**table, **additional}

    def find(self, method: str, info: RequestInfo, resource: Resource) -> Verb:
        """Returns the function for a request. Raises NotFound if the path does not exist, MethodNotAllowed."""
        verbs = _find_verbs(info, resource)
        if verbs is None:
            raise errors.NotFound("the server could not find the requested resource")
        is_wrong_method = method != "GET" if info.verb == "watch" else method == "HEAD" and info.subresource != "proxy"
        if is_wrong_method or info.verb not in verbs:
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        verb = self._table.get((resource.group_resource, info.subresource, info.verb)) or self._table.get(
            ("*", info.subresource, info.verb)
        )
        if info.verb == "watch" and not info.subresource and "list" in resource.verbs and "watch" not in resource.verbs:
            message = f'watch is not supported on resources of kind "{resource.group_resource}"'
            raise errors.MethodNotAllowed(message, details={"kind": resource.plural})
        if verb is None or (not info.subresource and info.verb not in resource.verbs):
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        return verb


def _find_verbs(info: RequestInfo, resource: Resource) -> frozenset[str] | None:
    """Returns the verbs of a path, or None if the resource has no such path."""
    form = info.form
    if "SUBRESOURCE" in form and (
        not info.name
        or info.subresource not in resource.subresources
        or (form.endswith("REST") and info.subresource != "proxy")
    ):
        return None
    if resource.namespaced:
        # Client libraries send `namespaces//pods` for the pods of all namespaces.
        return _NAMESPACED_PATHS.get(form if info.namespace else form.replace("namespaces/NAMESPACE/", ""))
    # Rights in a namespace apply to its Namespace, but not to a custom resource with the plural `namespaces`.
    return None if info.namespace and info.group else _CLUSTER_PATHS.get(form)
