"""Builds the OpenAPI documents that the apiserver publishes.

    build_openapi_v3("apps", "v1")      the paths of a group version, and all schemas that they need (`/openapi/v3/apis/apps/v1`)
    build_openapi_v2()                  one document for all groups (`/openapi/v2`)

Both functions accept the served custom resources with their schemas.

kubectl reads the documents for `explain`. It also detects from the parameter `fieldValidation` of PATCH operations that
the server validates fields. Both documents are large, so callers should cache the encoded bytes. The apiserver defines
the paths and the hashes of the documents.
"""

from collections.abc import Iterable, Mapping
from itertools import chain
from typing import Any

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api import registry
from k8sfromscratch.api.openapi import custom as openapi_custom
from k8sfromscratch.api.openapi.operations import V3_PREFIX, build_paths, build_root_paths
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import data as schema_data
from k8sfromscratch.api.schema.decode import find_definition_name, find_descriptions, find_structure

Document = dict[str, Any]
CustomResources = Iterable[tuple[Resource, Mapping[str, Any]]]
"""Served custom resources with their structural schemas."""
_Parameters = dict[tuple[str, str], dict[str, Any]]
"""Converted parameters by their place and name. Operations share them, which saves memory."""

_V2_PREFIX = "#/definitions/"
_INT_OR_STRING = "io.k8s.apimachinery.pkg.util.intstr.IntOrString"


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
    schemas: dict[str, Any] = {}
    for resource, schema in custom_resources:
        schemas |= openapi_custom.build_definitions(resource, schema, V3_PREFIX, v3=True)
    resources += [resource for resource, _ in custom_resources]
    paths = {path: item for resource in resources for path, item in build_paths(resource).items()}
    return build_v3_document(paths, definitions, schemas)


def _load_built_in(version: str) -> tuple[Iterable[Resource], Mapping[tuple[str, str], str]]:
    """Returns the built-in resources of stable or of beta versions, and the names of their definitions."""
    if "beta" not in version:
        return registry.RESOURCES, schema_data.load_definition_names()
    from k8sfromscratch.api.schema import beta_versions

    return beta_versions.RESOURCES, beta_versions.load_definition_names()


def build_v3_document(
    paths: Mapping[str, Any], definitions: Iterable[str], custom_schemas: Mapping[str, Any]
) -> Document:
    """Returns a document with `definitions`, `custom_schemas`, and the built-in schemas that the paths need."""
    used = {
        content["schema"].get("$ref", "").removeprefix(V3_PREFIX)
        for item in paths.values()
        for method in item.keys() - {"parameters"}
        for message in (item[method].get("requestBody", {}), item[method]["responses"]["200"])
        for content in message.get("content", {}).values()
    }
    names = _find_reachable([*definitions, *(used - {"", *custom_schemas})])
    return {
        "openapi": "3.0.0",
        "info": {"title": "Kubernetes", "version": KUBERNETES_VERSION},
        "paths": dict(paths),
        "components": {"schemas": {**{name: build_v3_schema(name) for name in names}, **custom_schemas}},
    }


def build_openapi_v2(served_customs: CustomResources = (), served_betas: Iterable[Resource] = ()) -> Document:
    """Returns the document of the stable versions, and of the given other resources."""
    served_customs, served_betas = list(served_customs), list(served_betas)
    betas = (
        find_definition_name(beta.api_version, kind) for beta in served_betas for kind in (beta.kind, beta.list_kind)
    )
    definitions = build_v2_definitions({*schema_data.load_structures(), *_find_reachable(filter(None, betas))})
    for resource, schema in served_customs:
        definitions |= openapi_custom.build_definitions(resource, schema, _V2_PREFIX, v3=False)
    resources = [*registry.RESOURCES, *served_betas, *(resource for resource, _ in served_customs)]
    roots = build_root_paths(resource.group for resource in resources if not resource.custom)
    items = (item for paths in chain([roots], map(build_paths, resources)) for item in paths.items())
    parameters: _Parameters = {}
    return {
        "swagger": "2.0",
        "info": {"title": "Kubernetes", "version": KUBERNETES_VERSION},
        "paths": {path: _convert_item_to_v2(item, parameters) for path, item in items},
        "definitions": definitions,
    }


def build_v2_definitions(names: Iterable[str]) -> dict[str, Any]:
    return {name: _build_definition(name, _V2_PREFIX, v3=False) for name in names}


def build_v3_schema(name: str) -> dict[str, Any]:
    """Returns a definition with its descriptions, as in `components.schemas`."""
    return _build_definition(name, V3_PREFIX, v3=True)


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


def _convert_item_to_v2(item: Mapping[str, Any], known: _Parameters) -> dict[str, Any]:
    return {
        key: _convert_parameters_to_v2(value, known) if key == "parameters" else _convert_operation_to_v2(value, known)
        for key, value in item.items()
    }


def _convert_parameters_to_v2(parameters: Iterable[Mapping[str, Any]], known: _Parameters) -> list[dict[str, Any]]:
    converted = []
    for parameter in parameters:
        if (key := (parameter["in"], parameter["name"])) not in known:
            known[key] = {**parameter, **parameter["schema"]}
            del known[key]["schema"]
        converted.append(known[key])
    return converted


def _convert_operation_to_v2(operation: Mapping[str, Any], known: _Parameters) -> dict[str, Any]:
    converted = {**operation, "parameters": _convert_parameters_to_v2(operation.get("parameters", ()), known)}
    if body := converted.pop("requestBody", None):
        converted["parameters"].append(
            {"name": "body", "in": "body", "required": "required" in body, "schema": _convert_schema_to_v2(body)}
        )
        converted["consumes"] = list(body["content"])
    schema = _convert_schema_to_v2(operation["responses"]["200"])
    converted["responses"] = {
        code: {"description": response["description"], "schema": schema}
        for code, response in operation["responses"].items()
    }
    return converted


def _convert_schema_to_v2(message: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the schema of a request body or a response."""
    schema = next(iter(message["content"].values()))["schema"]
    return {"$ref": schema["$ref"].replace(V3_PREFIX, _V2_PREFIX)} if "$ref" in schema else dict(schema)
