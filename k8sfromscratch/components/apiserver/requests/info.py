"""Parses method, path and query of a request, once. Authorization, audit, admission and the verbs use the result.

    /api/v1/namespaces/default/pods/web-0/log    GET     -> get     "" v1 pods web-0 log, namespace default
    /apis/apps/v1/deployments?watch=true         GET     -> watch   apps v1 deployments, all namespaces
    /api/v1/watch/nodes/worker-1                 GET     -> watch   "" v1 nodes worker-1
    /api/v1/namespaces/default/configmaps        DELETE  -> deletecollection
    /api/v1/namespaces/default/finalize          PUT     -> update  "" v1 namespaces default finalize
    /openapi/v2                                  GET     -> get     not a resource

Each path has a result, because authorization comes before the status 404, and extension apiservers define their own
paths. `verbs.routes` lists the forms of paths that this apiserver serves.

Source: apiserver/pkg/endpoints/request/requestinfo.go.
"""

from typing import NamedTuple

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.selectors.fields import find_required
from k8sfromscratch.component_base.http.messages import Request

_NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})
_FORMS = ("", "RESOURCE", "RESOURCE/NAME", "RESOURCE/NAME/SUBRESOURCE", "RESOURCE/NAME/SUBRESOURCE/REST")
"""The forms of paths by the number of their segments."""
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
    form: str = ""
    """The path after the version, with placeholders, for example `namespaces/NAMESPACE/RESOURCE/NAME`."""
    field_selector: str = ""
    """The field selector of a request for a collection."""

    @property
    def is_watch_path(self) -> bool:
        """Whether the path contains the verb. Authorization ignores the selectors of these deprecated paths."""
        return self.form.startswith("watch/")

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
    elif len(parts) > 4 and parts[1] == "apis" and parts[2]:
        group, version, parts = parts[2], parts[3], parts[4:]
    else:
        return RequestInfo(request.method.lower(), path)
    if not parts[0]:
        return RequestInfo(request.method.lower(), path)
    has_slash = not parts[-1]
    if has_slash:
        parts.pop()
    verb = _VERBS.get(request.method) or request.method.lower()
    form = namespace = selector = ""
    if parts[0] == "watch" and len(parts) > 1:
        verb, form, parts = "watch", "watch/", parts[1:]
    if parts[0] == "namespaces" and len(parts) > 1:
        namespace = parts[1]
        # /namespaces/NAME and its subresources are requests for the Namespace. Longer paths are requests for objects in it.
        if len(parts) > 2 and not (group == "" and parts[2] in _NAMESPACE_SUBRESOURCES):
            form, parts = form + "namespaces/NAMESPACE/", parts[2:]
    count = len(parts)
    form += _FORMS[count if count < 4 else 4]
    name = parts[1] if count > 1 else ""
    subresource = parts[2] if count > 2 else ""
    rest = "/".join(parts[3:]) + "/" * has_slash if count > 3 else ""
    if verb == "watch":
        selector = request.arg("fieldSelector")
    elif not name and verb == "get":
        verb, selector = "watch" if _is_set(request, "watch") else "list", request.arg("fieldSelector")
        name = _find_selected_name(selector) if selector else ""
    elif not name and verb == "delete":
        verb, selector = "deletecollection", request.arg("fieldSelector")
    return RequestInfo(verb, path, True, group, version, parts[0], subresource, namespace, name, rest, form, selector)


def split_name(name: str) -> tuple[str, str, str]:
    """Splits [scheme:]name[:port] into (scheme, name, port). Raises BadRequest.

    A missing scheme becomes "http", a missing port "". In `https:web`, `https` is the scheme.
    """
    parts = name.split(":")
    if len(parts) == 1:
        return "http", name, ""
    if len(parts) == 2 and parts[0] not in ("http", "https"):
        return "http", parts[0], parts[1]
    if len(parts) == 2:
        return parts[0], parts[1], ""
    if len(parts) == 3 and parts[0] in ("http", "https", ""):
        return parts[0] or "http", parts[1], parts[2]
    raise BadRequest(f'invalid proxy request name "{name}": [scheme:]name[:port] is expected')


def _is_set(request: Request, name: str) -> bool:
    """Returns whether a boolean parameter is set. All values except `0` and `false` mean true, even an empty one."""
    return name in request.query and request.arg(name).lower() not in ("0", "false")


def _find_selected_name(field_selector: str) -> str:
    """Returns the name in a field selector `metadata.name=x`.

    Users with rights for only the object x can therefore list and watch it.
    """
    name = find_required(field_selector, "metadata.name")
    return "" if name in (".", "..") or "/" in name or "%" in name else name
