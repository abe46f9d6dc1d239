"""Parses method and path of a request. Routing, authorization and metrics use the result.

    /api/v1/namespaces/default/pods/web-0/log    GET     -> get     "" v1 pods web-0 log, namespace default
    /apis/apps/v1/deployments?watch=true         GET     -> watch   apps v1 deployments, all namespaces
    /api/v1/namespaces/default/configmaps        DELETE  -> deletecollection
    /api/v1/namespaces/default/finalize          PUT     -> update  "" v1 namespaces default finalize
    /openapi/v2                                  GET     -> get     not a resource

Source: apiserver/pkg/endpoints/request/requestinfo.go.
"""

from typing import NamedTuple

from k8sfromscratch.component_base.http.messages import Request

_NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})
_VERBS = {"POST": "create", "GET": "get", "HEAD": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


class RequestInfo(NamedTuple):
    """The parsed method and path.

    `verb` is the method in lower case if the path is not a resource. `rest` is the path after the subresource: for
    `proxy/a/b` it is `a/b`.
    """

    verb: str
    path: str
    is_resource: bool = False
    group: str = ""
    version: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    rest: str = ""

    @property
    def scope(self) -> str:
        """The scope for metrics: `resource`, `namespace` or `cluster`. It is empty if the path is not a resource.

        A list with the field selector `metadata.name` has a name, but is a request for a collection.
        """
        if not self.is_resource:
            return ""
        if self.name and self.verb not in ("list", "watch"):
            return "resource"
        return "namespace" if self.namespace else "cluster"


def parse(request: Request) -> RequestInfo:
    path = request.path
    parts = path.split("/")
    # ["", "api", "v1", …] or ["", "apis", group, version, …]
    if len(parts) > 3 and parts[1] == "api":
        group, version, parts = "", parts[2], parts[3:]
    elif len(parts) > 4 and parts[1] == "apis":
        group, version, parts = parts[2], parts[3], parts[4:]
    else:
        return RequestInfo(request.method.lower(), path)
    if parts[-1] == "" and len(parts) > 1 and "proxy" not in parts:
        parts = parts[:-1]
    if not parts[0]:
        return RequestInfo(request.method.lower(), path)
    namespace = ""
    if parts[0] == "namespaces" and len(parts) > 1:
        namespace = parts[1]
        # /namespaces/NAME and its subresources are requests for the Namespace. Longer paths are requests for objects in it.
        if len(parts) > 2 and not (group == "" and parts[2] in _NAMESPACE_SUBRESOURCES):
            parts = parts[2:]
    resource = parts[0]
    name = parts[1] if len(parts) > 1 else ""
    subresource = parts[2] if len(parts) > 2 else ""
    verb = _VERBS.get(request.method, request.method.lower())
    if not name:
        if verb == "get":
            verb = "watch" if _is_set(request, "watch") else "list"
        elif verb == "delete":
            verb = "deletecollection"
    if verb in ("list", "watch"):
        name = _find_selected_name(request.arg("fieldSelector"))
    return RequestInfo(verb, path, True, group, version, resource, subresource, namespace, name, "/".join(parts[3:]))


def _is_set(request: Request, name: str) -> bool:
    """Returns whether a boolean parameter is set. All values except `0` and `false` mean true, even an empty one."""
    return name in request.query and request.arg(name).lower() not in ("0", "false")


def _find_selected_name(field_selector: str) -> str:
    """Returns the name in a field selector `metadata.name=x`.

    Users with rights for only the object x can therefore list and watch it.
    """
    for term in field_selector.split(","):
        field, _, value = term.partition("=")
        if field == "metadata.name":
            return value.removeprefix("=")
    return ""
