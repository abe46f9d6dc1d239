"""Builds the OpenAPI definitions of custom resources and their lists from structural schemas.

OpenAPI v3 contains the schema unchanged. OpenAPI v2 cannot describe nullable values, combinations and arbitrary JSON.
The definition omits these parts, so that clients that validate with it accept all objects that the server accepts.

Source: apiextensions-apiserver's pkg/controller/openapi/builder.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import data as schema_data

OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
LIST_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta"

_DESCRIBED = "io.k8s.api.core.v1.ConfigMap"
"""A built-in kind. `kubectl explain` shows the same text for the common fields of all kinds."""
_NOT_IN_V2 = frozenset(
    {"allOf", "anyOf", "oneOf", "not", "nullable", "default", "x-kubernetes-validations", "example", "title"}
)
_UNTYPED_IN_V2 = ("nullable", "x-kubernetes-int-or-string", "x-kubernetes-preserve-unknown-fields")
_SHAPE = frozenset({"type", "properties", "items", "additionalProperties", "required"})

Schema = dict[str, Any]


def build_definition_name(resource: Resource, kind: str) -> str:
    """Returns the name of the definition, with the parts of the group in reverse order:

    `com.example.stable.v1.CronTab`.
    """
    return ".".join([*reversed(resource.group.split(".")), resource.version, kind])


def build_definitions(resource: Resource, schema: Mapping[str, Any], prefix: str, *, v3: bool) -> dict[str, Schema]:
    """Returns the definitions of the resource and its list. `prefix` is the beginning of references in the document."""
    name = build_definition_name(resource, resource.kind)
    if not v3 and schema.get("x-kubernetes-preserve-unknown-fields"):
        # kubectl assumes that a list of properties is complete, and would reject all other fields.
        definition: Schema = {"type": "object", **_build_kind_extension(resource, resource.kind)}
        return {name: definition, **_build_list_definition(resource, prefix + name, prefix, v3=v3)}
    converted = dict(schema) if v3 else _convert_to_v2(schema)
    common = _build_common_fields(_DESCRIBED, _build_reference(prefix + OBJECT_META, v3=v3))
    definition = {
        **converted,
        "type": "object",
        "properties": {**converted.get("properties", {}), **common},
        **_build_kind_extension(resource, resource.kind),
    }
    return {name: definition, **_build_list_definition(resource, prefix + name, prefix, v3=v3)}


def _build_list_definition(resource: Resource, item: str, prefix: str, *, v3: bool) -> dict[str, Schema]:
    definition = {
        "type": "object",
        "description": f"{resource.list_kind} is a list of {resource.kind}.",
        "required": ["items"],
        "properties": {
            **_build_common_fields(f"{_DESCRIBED}List", _build_reference(prefix + LIST_META, v3=v3)),
            "items": {
                "type": "array",
                "description": f"List of {resource.plural}.",
                "items": _build_reference(item, v3=v3),
            },
        },
        **_build_kind_extension(resource, resource.list_kind),
    }
    return {build_definition_name(resource, resource.list_kind): definition}


def _build_common_fields(described: str, metadata: Schema) -> dict[str, Schema]:
    """Returns the fields that all kinds have, with the descriptions of the built-in kind `described`."""
    _, text = schema_data.load_descriptions()[described]
    fields: dict[str, Schema] = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": metadata}
    return {name: {**field, "description": text[name]} for name, field in fields.items()}


def _build_kind_extension(resource: Resource, kind: str) -> Schema:
    return {"x-kubernetes-group-version-kind": [{"group": resource.group, "version": resource.version, "kind": kind}]}


def _build_reference(target: str, *, v3: bool) -> Schema:
    """Returns a reference. OpenAPI v3.0 ignores other keywords next to a reference, so there it is in an allOf."""
    return {"allOf": [{"$ref": target}]} if v3 else {"$ref": target}


def _convert_to_v2(schema: Mapping[str, Any]) -> Schema:
    dropped = _NOT_IN_V2
    if any(schema.get(key) for key in _UNTYPED_IN_V2):
        dropped |= _SHAPE
    converted: Schema = {}
    for key, value in schema.items():
        if key in dropped:
            continue
        match key:
            case "properties":
                converted[key] = {name: _convert_to_v2(child) for name, child in value.items()}
            case "items" | "additionalProperties" if isinstance(value, Mapping):
                converted[key] = _convert_to_v2(value)
            case _:
                converted[key] = value
    return converted
