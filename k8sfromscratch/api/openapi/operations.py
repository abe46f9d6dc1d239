"""Builds the paths and operations of the OpenAPI documents, in the form of version 3.

Generators of clients derive their methods from these, so the operations have upstream's names and parameters:

    PUT /apis/apps/v1/namespaces/{namespace}/deployments/{name}/scale      replaceAppsV1NamespacedDeploymentScale

`documents` adds the schemas, and converts the operations to version 2. Operations share parts, so do not modify them.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from k8sfromscratch.api.openapi.custom import build_definition_name
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import find_definition_name
from k8sfromscratch.api.subresource_kinds import RETURNS_DELETED, describe_subresource

V3_PREFIX = "#/components/schemas/"
_META = "io.k8s.apimachinery.pkg.apis.meta.v1."

_PATCH_TYPES = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
)


def _build_query(kind: str, names: str) -> list[dict[str, Any]]:
    return [{"name": name, "in": "query", "schema": {"type": kind, "uniqueItems": True}} for name in names.split()]


_PRETTY = _build_query("string", "pretty")
_WRITE = _build_query("string", "dryRun fieldManager fieldValidation")
_SELECT = (
    _build_query("string", "continue fieldSelector labelSelector resourceVersion resourceVersionMatch")
    + _build_query("integer", "limit timeoutSeconds")
    + _build_query("boolean", "sendInitialEvents")
)
_LIST = _SELECT + _build_query("boolean", "allowWatchBookmarks watch")
_DELETE = (
    _build_query("string", "dryRun propagationPolicy")
    + _build_query("integer", "gracePeriodSeconds")
    + _build_query("boolean", "ignoreStoreReadErrorWithClusterBreakingPotential orphanDependents")
)
_LOG = (
    _build_query("string", "container stream")
    + _build_query("integer", "limitBytes sinceSeconds tailLines")
    + _build_query("boolean", "follow insecureSkipTLSVerifyBackend previous timestamps")
)
_STREAMS = _build_query("string", "container") + _build_query("boolean", "stderr stdin stdout tty")
_CONNECTIONS = {
    "attach": _STREAMS,
    "exec": _STREAMS + _build_query("string", "command"),
    "portforward": _build_query("integer", "ports"),
    "proxy": _build_query("string", "path"),
}
_PROXY_METHODS = ("get", "put", "post", "delete", "options", "head", "patch")

_VERBS: Mapping[str, tuple[str, str, list[dict[str, Any]], tuple[str, ...]]] = {
    "get": ("get", "read{}{}", [], ()),
    "update": ("put", "replace{}{}", _WRITE, ("201",)),
    "patch": ("patch", "patch{}{}", _WRITE + _build_query("boolean", "force"), ("201",)),
    "delete": ("delete", "delete{}{}", _DELETE, ("202",)),
    "list": ("get", "list{}{}", _LIST, ()),
    "create": ("post", "create{}{}", _WRITE, ("201", "202")),
    "deletecollection": ("delete", "delete{}Collection{}", _DELETE + _SELECT, ()),
    "watch": ("get", "watch{}{}", _LIST, ()),
    "watchlist": ("get", "watch{}{}List", _LIST, ()),
}
"""The HTTP method, the name with places for the group version and the kind, the query, and further codes of success."""
_ACTIONS = {"update": "put", "create": "post"}
_REASONS = {"200": "OK", "201": "Created", "202": "Accepted"}

_FIXED: Mapping[str, tuple[str, str, str | None]] = {
    "api": ("core", "getCoreAPIVersions", f"{_META}APIVersions"),
    "apis": ("apis", "getAPIVersions", f"{_META}APIGroupList"),
    "version": ("version", "getCodeVersion", "io.k8s.apimachinery.pkg.version.Info"),
    ".well-known/openid-configuration": ("WellKnown", "getServiceAccountIssuerOpenIDConfiguration", None),
    "openid/v1/jwks": ("openid", "getServiceAccountIssuerOpenIDKeyset", None),
}
"""The tag, the name and the definition of the result, by path."""


def build_root_paths(groups: Iterable[str]) -> dict[str, Any]:
    """Returns the paths that belong to no group version, for example `/version/` and `/apis/apps/`."""
    rows = dict(_FIXED)
    for group in filter(None, groups):
        rows[f"apis/{group}"] = (_build_tag(group), f"get{_name_group(group)}APIGroup", f"{_META}APIGroup")
    return {f"/{path}/": {"get": _build_base(*row)} for path, row in rows.items()}


def build_paths(resource: Resource) -> dict[str, Any]:
    """Returns the paths of a resource and its subresources. For a built-in one, also that of its group version."""
    items: dict[str, Any] = {}
    if not resource.custom:
        tag, name = _name_version(resource)
        items[_build_prefix(resource)] = {"get": _build_base(tag, f"get{name}APIResources", f"{_META}APIResourceList")}
    for path, verb, subresource in _list_routes(resource):
        if path not in items:
            in_path = _build_query("string", " ".join(sorted(re.findall(r"\{(\w+)\}", path))))
            required = [parameter | {"in": "path", "required": True} for parameter in in_path]
            items[path] = {"parameters": required + _CONNECTIONS.get(subresource, _PRETTY)}
        if subresource in _CONNECTIONS:
            for method in _PROXY_METHODS if subresource == "proxy" else ("get", "post"):
                items[path][method] = _build_connection(resource, path, method, subresource)
        else:
            items[path][_VERBS[verb][0]] = _build_operation(resource, path, verb, subresource)
    return items


def _list_routes(resource: Resource) -> Iterator[tuple[str, str, str]]:
    """Yields (path, verb, subresource)."""
    collection, named = resource.path("{namespace}"), resource.path("{namespace}", "{name}")
    lists, prefix = dict.fromkeys((collection, resource.path())), _build_prefix(resource)
    for verb in resource.verbs:
        if verb == "list":
            yield from ((path, verb, "") for path in lists)
        elif verb != "watch":
            yield collection if verb in ("create", "deletecollection") else named, verb, ""
        elif not resource.custom:
            for path in (named, *lists):
                yield f"{prefix}watch/{path.removeprefix(prefix)}", "watch" if path == named else "watchlist", ""
    for subresource in resource.subresources:
        for verb in ("connect",) if subresource in _CONNECTIONS else describe_subresource(resource, subresource)[3]:
            yield f"{named}/{subresource}", verb, subresource
        if subresource == "proxy":
            yield f"{named}/proxy/{{path}}", "connect", subresource


def _build_operation(resource: Resource, path: str, verb: str, subresource: str) -> dict[str, Any]:
    method, pattern, query, codes = _VERBS[verb]
    result = None if subresource == "log" else _find_result(resource, verb, subresource)
    operation = _build_base(*_name_operation(resource, path, pattern, subresource), result, codes)
    if query := _LOG if subresource == "log" else query:
        operation["parameters"] = query
    if method == "patch":
        types = [name for name in _PATCH_TYPES if not (resource.custom and "strategic" in name)]
        operation["requestBody"] = {"content": dict.fromkeys(types, _refer(f"{_META}Patch")), "required": True}
    elif method == "delete":
        operation["requestBody"] = {"content": {"*/*": _refer(f"{_META}DeleteOptions")}}
    elif method != "get":
        operation["requestBody"] = {"content": {"*/*": _refer(result)}, "required": True}
    return operation | _build_extensions(resource, _ACTIONS.get(verb, verb), subresource)


def _build_connection(resource: Resource, path: str, method: str, subresource: str) -> dict[str, Any]:
    pattern = "connect{}" + method.capitalize() + ("{}WithPath" if path.endswith("{path}") else "{}")
    operation = _build_base(*_name_operation(resource, path, pattern, subresource), None)
    return operation | _build_extensions(resource, "connect", subresource)


def _find_result(resource: Resource, verb: str, subresource: str) -> str | None:
    """Returns the name of the response's definition."""
    if verb.startswith("watch"):
        return f"{_META}WatchEvent"
    if verb == "deletecollection" or (verb == "delete" and resource.group_resource not in RETURNS_DELETED):
        return f"{_META}Status"
    kind, group, version, _ = describe_subresource(resource, subresource)
    kind = resource.list_kind if verb == "list" else kind
    if resource.custom and group == resource.group:
        return build_definition_name(resource, kind)
    return find_definition_name(f"{group}/{version}" if group else version, kind)


def _build_base(tag: str, name: str, result: str | None, codes: Iterable[str] = ()) -> dict[str, Any]:
    content = {"application/json" if result else "*/*": _refer(result)}
    responses = {code: {"description": _REASONS[code], "content": content} for code in ("200", *codes)}
    return {"tags": [tag], "operationId": name, "responses": responses}


def _refer(definition: str | None) -> dict[str, Any]:
    return {"schema": {"$ref": V3_PREFIX + definition} if definition else {"type": "string"}}


def _build_extensions(resource: Resource, action: str, subresource: str) -> dict[str, Any]:
    kind, group, version, _ = describe_subresource(resource, subresource)
    return {
        "x-kubernetes-action": action,
        "x-kubernetes-group-version-kind": {"group": group, "version": version, "kind": kind},
    }


def _name_operation(resource: Resource, path: str, pattern: str, subresource: str) -> tuple[str, str]:
    """Returns the tag and the name."""
    tag, version = _name_version(resource)
    scope = "Namespaced" if "{namespace}" in path else ""
    suffix = "ForAllNamespaces" if resource.namespaced and not scope else ""
    return tag, pattern.format(version, scope + resource.kind + subresource.capitalize()) + suffix


def _name_version(resource: Resource) -> tuple[str, str]:
    """Returns the tag and the part of names, for example ("apps_v1", "AppsV1")."""
    group, version = resource.group or "core", resource.version
    return f"{_build_tag(group)}_{version}", _name_group(group) + version.capitalize()


def _name_group(group: str) -> str:
    return "".join(part.capitalize() for part in re.split("[.-]", group.removesuffix(".k8s.io")))


def _build_tag(group: str) -> str:
    return group[0] + _name_group(group)[1:]


def _build_prefix(resource: Resource) -> str:
    return resource.path().removesuffix(resource.plural)
