"""The routing table: maps (resource, subresource, verb) to the function that answers the request.

An entry with the name of a resource has priority over one with `*`. `ApiServerOptions.routes` adds the entries of other
packages: tokens, access reviews, exec.
"""

from collections.abc import Mapping

from k8sfromscratch.api import errors
from k8sfromscratch.api.records import record
from k8sfromscratch.components.apiserver.requests.call import Call, Route, Verb
from k8sfromscratch.components.apiserver.verbs.component_statuses import ComponentStatuses
from k8sfromscratch.components.apiserver.verbs.deletes import Deletes
from k8sfromscratch.components.apiserver.verbs.reads import Reads
from k8sfromscratch.components.apiserver.verbs.subresources import Subresources
from k8sfromscratch.components.apiserver.verbs.watches import Watches
from k8sfromscratch.components.apiserver.verbs.writes import Writes

_NEED_NAME = ("get", "update", "patch", "delete")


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

    def find(self, call: Call) -> Verb:
        """Returns the function for a request. Raises NotFound if the subresource does not exist, MethodNotAllowed."""
        resource, info = call.served.resource, call.info
        if resource.namespaced and not info.namespace and info.name and info.verb not in ("list", "watch"):
            raise errors.NotFound("the server could not find the requested resource")
        if call.request.method == "HEAD" and info.subresource != "proxy":
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        if (info.verb in _NEED_NAME and not info.name) or (
            info.verb == "create" and info.name and not info.subresource
        ):
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        if resource.namespaced and not info.namespace and info.verb not in ("list", "watch"):
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        if info.subresource and info.subresource not in resource.subresources:
            raise errors.NotFound("the server could not find the requested resource")
        verb = self._table.get((resource.group_resource, info.subresource, info.verb)) or self._table.get(
            ("*", info.subresource, info.verb)
        )
        if info.verb == "watch" and not info.subresource and "list" in resource.verbs and "watch" not in resource.verbs:
            message = f'watch is not supported on resources of kind "{resource.group_resource}"'
            raise errors.MethodNotAllowed(message, details={"kind": resource.plural})
        if verb is None or (not info.subresource and info.verb not in resource.verbs):
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        return verb
