"""Builds the OpenAPI documents that the apiserver publishes.

    build_openapi_v3("apps", "v1")      the paths of a group version, and all schemas that they need (`/openapi/v3/apis/apps/v1`)
    build_openapi_v2()                  one document for all groups (`/openapi/v2`)

Both functions accept the served custom resources with their schemas.

kubectl reads the documents for `explain`. It also detects from the parameter `fieldValidation` of PATCH operations that
the server validates fields. Both documents are large, so callers should cache the encoded bytes. The apiserver defines
the paths and the hashes of the documents.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api import registry
from k8sfromscratch.api.openapi import custom as openapi_custom
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import data as schema_data
from k8sfromscratch.api.schema.decode import find_definition_name, find_descriptions, find_structure

Document = dict[str, Any]
CustomResources = Iterable[tuple[Resource, Mapping[str, Any]]]
"""Served custom resources with their structural schemas."""

_V3_PREFIX = "#/components/schemas/"
_V2_PREFIX = "#/definitions/"
_INT_OR_STRING = "io.k8s.apimachinery.pkg.util.intstr.IntOrString"

_PATCH_TYPES = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
)
# (HTTP method, whether the path ends with a name) by verb.
_METHODS: Mapping[str, tuple[str, bool]] = {
    "get": ("get", True),
    "update": ("put", True),
    "patch": ("patch", True),
    "delete": ("delete", True),
    "list": ("get", False),
    "create": ("post", False),
    "deletecollection": ("delete", False),
}
_ACTIONS = {"update": "put", "create": "post"}
_WRITE_PARAMETERS = ("dryRun", "fieldManager", "fieldValidation")
_LIST_PARAMETERS = (
    "allowWatchBookmarks",
    "continue",
    "fieldSelector",
    "labelSelector",
    "limit",
    "resourceVersion",
    "resourceVersionMatch",
    "timeoutSeconds",
    "watch",
)
_DELETE_PARAMETERS = ("dryRun", "gracePeriodSeconds", "orphanDependents", "propagationPolicy")
_PARAMETERS = {
    "create": _WRITE_PARAMETERS,
    "update": _WRITE_PARAMETERS,
    "patch": (*_WRITE_PARAMETERS, "force"),
    "list": _LIST_PARAMETERS,
    "delete": _DELETE_PARAMETERS,
}
_BOOLEANS = frozenset({"allowWatchBookmarks", "watch", "force", "orphanDependents"})
_INTEGERS = frozenset({"limit", "timeoutSeconds", "gracePeriodSeconds"})


def build_openapi_v3(group: str, version: str, served_customs: CustomResources = ()) -> Document:
    """Returns the document of a group version. Raises KeyError if the server has no resources in it."""
    built_in, names = _load_built_in(version)
    resources = [resource for resource in built_in if (resource.group, resource.version) == (group, version)]
    custom_resources = [
        (resource, schema)
        for resource, schema in served_customs
        if (resource.group, resource.version) == (group, version)
    ]
    if not resources and not custom_resources:
        raise KeyError(f"{group}/{version}")
    definitions = [
        name for (api_version, _), name in names.items() if resources and api_version == resources[0].api_version
    ]
    if custom_resources:
        definitions += [openapi_custom.OBJECT_META, openapi_custom.LIST_META]
    schemas = {name: build_v3_schema(name) for name in _find_reachable(definitions)}
    for resource, schema in custom_resources:
        schemas |= openapi_custom.build_definitions(resource, schema, _V3_PREFIX, v3=True)
    return build_v3_document([*resources, *(resource for resource, _ in custom_resources)], schemas)


def _load_built_in(version: str) -> tuple[Iterable[Resource], Mapping[tuple[str, str], str]]:
    """Returns the built-in resources of stable or of beta versions, and the names of their definitions."""
    if "beta" not in version:
        return registry.RESOURCES, schema_data.load_definition_names()
    from k8sfromscratch.api.schema import beta_versions

    return beta_versions.RESOURCES, beta_versions.load_definition_names()


def build_v3_document(resources: Iterable[Resource], schemas: Mapping[str, Any]) -> Document:
    return {
        "openapi": "3.0.0",
        "info": {"title": "Kubernetes", "version": KUBERNETES_VERSION},
        "paths": {path: item for resource in resources for path, item in _build_paths(resource).items()},
        "components": {"schemas": dict(schemas)},
    }


def build_openapi_v2(served_customs: CustomResources = (), served_betas: Iterable[Resource] = ()) -> Document:
    """Returns the document of the stable versions, and of the given other resources."""
    served_customs, served_betas = list(served_customs), list(served_betas)
    betas = (_find_definition_name(beta, kind) for beta in served_betas for kind in (beta.kind, beta.list_kind))
    definitions = build_v2_definitions({*schema_data.load_structures(), *_find_reachable(filter(None, betas))})
    for resource, schema in served_customs:
        definitions |= openapi_custom.build_definitions(resource, schema, _V2_PREFIX, v3=False)
    resources = [*registry.RESOURCES, *served_betas, *(resource for resource, _ in served_customs)]
    return {
        "swagger": "2.0",
        "info": {"title": "Kubernetes", "version": KUBERNETES_VERSION},
        "paths": {
            path: _convert_item_to_v2(item) for resource in resources for path, item in _build_paths(resource).items()
        },
        "definitions": definitions,
    }


def build_v2_definitions(names: Iterable[str]) -> dict[str, Any]:
    return {name: _build_definition(name, _V2_PREFIX, v3=False) for name in names}


def build_v3_schema(name: str) -> dict[str, Any]:
    """Returns a definition with its descriptions, as in `components.schemas`."""
    return _build_definition(name, _V3_PREFIX, v3=True)


def _build_definition(name: str, prefix: str, *, v3: bool) -> dict[str, Any]:
    text, fields = find_descriptions(name)
    schema = _add_prefix(find_structure(name), prefix, v3=v3)
    if name == _INT_OR_STRING:
        schema = (
            {"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]}
            if v3
            else {"format": "int-or-string", "type": "string"}
        )
    elif schema.get("format") == "quantity":
        schema = {"oneOf": [{"type": "string"}, {"type": "number"}]} if v3 else {"type": "string"}
    if text:
        schema["description"] = text
    for field, description in fields.items():
        schema["properties"][field]["description"] = description
    return schema


def _add_prefix(schema: Mapping[str, Any], prefix: str, *, v3: bool) -> dict[str, Any]:
    converted: dict[str, Any] = {}
    for key, value in schema.items():
        match key:
            case "$ref" if v3:
                # OpenAPI v3.0 ignores other keywords next to a reference, so the reference is in an allOf, as in
                # upstream's document.
                converted["allOf"] = [{"$ref": prefix + value}]
            case "$ref":
                converted["$ref"] = prefix + value
            case "properties":
                converted[key] = {name: _add_prefix(child, prefix, v3=v3) for name, child in value.items()}
            case "items" | "additionalProperties" if isinstance(value, Mapping):
                converted[key] = _add_prefix(value, prefix, v3=v3)
            case "x-kubernetes-preserve-unknown-fields":
                continue
            case _:
                converted[key] = value
    return converted


def _find_reachable(start: Iterable[str]) -> list[str]:
    """Returns `start` and all definitions that these refer to, directly or indirectly, in alphabetical order."""
    reached: set[str] = set()
    waiting = list(start)
    while waiting:
        name = waiting.pop()
        if name not in reached:
            reached.add(name)
            waiting += _find_references(find_structure(name))
    return sorted(reached)


def _find_references(schema: Mapping[str, Any]) -> list[str]:
    references = [schema["$ref"]] if "$ref" in schema else []
    for child in schema.get("properties", {}).values():
        references += _find_references(child)
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), Mapping):
            references += _find_references(schema[key])
    return references


def _build_paths(resource: Resource) -> dict[str, Any]:
    collection = resource.path("{namespace}")
    items: dict[str, Any] = {}
    for verb in resource.verbs:
        if verb not in _METHODS:
            continue
        method, has_name = _METHODS[verb]
        path = f"{collection}/{{name}}" if has_name else collection
        items.setdefault(path, {"parameters": _build_path_parameters(resource, has_name)})[method] = _build_operation(
            resource, verb
        )
    if "list" in resource.verbs and resource.namespaced:
        items[resource.path()] = {"get": _build_operation(resource, "list", is_all_namespaces=True)}
    return items


def _build_operation(resource: Resource, verb: str, *, is_all_namespaces: bool = False) -> dict[str, Any]:
    definition, list_definition = (
        _find_definition_name(resource, kind) for kind in (resource.kind, resource.list_kind)
    )
    result = list_definition if verb == "list" else definition
    scope = "Namespaced" if resource.namespaced and not is_all_namespaces else ""
    group = "".join(part.capitalize() for part in (resource.group or "core").removesuffix(".k8s.io").split("."))
    suffix = "ForAllNamespaces" if is_all_namespaces else ""
    operation: dict[str, Any] = {
        "tags": [f"{group.lower()}_{resource.version}"],
        "operationId": f"{verb}{group}{resource.version.capitalize()}{scope}{resource.kind}{suffix}",
        "parameters": [_build_query_parameter(name) for name in _PARAMETERS.get(verb, ())],
        "responses": {
            "200": {
                "description": "OK",
                **({"content": {"application/json": {"schema": {"$ref": _V3_PREFIX + result}}}} if result else {}),
            }
        },
        "x-kubernetes-action": _ACTIONS.get(verb, verb),
        "x-kubernetes-group-version-kind": {
            "group": resource.group,
            "version": resource.version,
            "kind": resource.kind,
        },
    }
    if verb == "patch":
        types = [name for name in _PATCH_TYPES if not (resource.custom and "strategic" in name)]
        operation["requestBody"] = {"content": {name: {"schema": {"type": "object"}} for name in types}}
    elif verb in ("create", "update") and definition:
        operation["requestBody"] = {"content": {"*/*": {"schema": {"$ref": _V3_PREFIX + definition}}}}
    return operation


def _find_definition_name(resource: Resource, kind: str) -> str | None:
    if resource.custom:
        return openapi_custom.build_definition_name(resource, kind)
    return find_definition_name(resource.api_version, kind)


def _build_query_parameter(name: str) -> dict[str, Any]:
    kind = "boolean" if name in _BOOLEANS else "integer" if name in _INTEGERS else "string"
    return {"name": name, "in": "query", "schema": {"type": kind, "uniqueItems": True}}


def _build_path_parameters(resource: Resource, has_name: bool) -> list[dict[str, Any]]:
    names = [*(["name"] if has_name else []), *(["namespace"] if resource.namespaced else [])]
    return [
        {"name": name, "in": "path", "required": True, "schema": {"type": "string", "uniqueItems": True}}
        for name in names
    ]


def _convert_item_to_v2(item: Mapping[str, Any]) -> dict[str, Any]:
    return {
        key: [_convert_parameter_to_v2(parameter) for parameter in value]
        if key == "parameters"
        else _convert_operation_to_v2(value)
        for key, value in item.items()
    }


def _convert_parameter_to_v2(parameter: Mapping[str, Any]) -> dict[str, Any]:
    return {**{key: value for key, value in parameter.items() if key != "schema"}, **parameter["schema"]}


def _convert_operation_to_v2(operation: Mapping[str, Any]) -> dict[str, Any]:
    converted = {key: value for key, value in operation.items() if key not in ("requestBody", "responses")}
    converted["parameters"] = [_convert_parameter_to_v2(parameter) for parameter in operation["parameters"]]
    content = operation.get("requestBody", {}).get("content", {})
    if content:
        schema = next(iter(content.values()))["schema"]
        converted["parameters"].append(
            {"name": "body", "in": "body", "required": True, "schema": _convert_reference_to_v2(schema)}
        )
        converted["consumes"] = list(content)
    response_schema = operation["responses"]["200"].get("content", {}).get("application/json", {}).get("schema")
    converted["responses"] = {
        "200": {
            "description": "OK",
            **({"schema": _convert_reference_to_v2(response_schema)} if response_schema else {}),
        }
    }
    return converted


def _convert_reference_to_v2(schema: Mapping[str, Any]) -> dict[str, Any]:
    return {"$ref": schema["$ref"].replace(_V3_PREFIX, _V2_PREFIX)} if "$ref" in schema else dict(schema)
