"""Validates the schema of a CustomResourceDefinition, which must be structural.

The apiserver can prune, default and merge only objects with a structural schema.

    validate_schema(schema, path)     causes at paths such as spec.versions[0].schema.openAPIV3Schema.properties[spec].type

The rules of structural schemas:

- Each value has a type, which is outside of combinations (allOf, anyOf, oneOf, not).
- Combinations only restrict values that have a schema outside of them.
- The extensions `x-kubernetes-*` fit the type.
- Default values are valid.

Source: KEP "Vanilla OpenAPI Subset"; apiextensions-apiserver's pkg/apiserver/schema/{validation,defaulting},
pkg/apis/apiextensions/validation.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api.custom_resources.structural import find_unknown_fields
from k8sfromscratch.api.custom_resources.values import Checker
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.identity import find_first_positions
from k8sfromscratch.api.regexes import BadPattern, compile_pattern
from k8sfromscratch.api.validation.field import NOWHERE, duplicate, forbidden, invalid, not_supported, required

DEPTH_MAX = 100
"""The maximum nesting depth of a schema. Upstream has no limit except that of its decoder."""

Schema = Mapping[str, Any]

_TYPES = ("array", "boolean", "integer", "number", "object", "string")
_UNSUPPORTED = {
    "$ref": "$ref is not supported",
    "$schema": "$schema is not supported",
    "additionalItems": "additionalItems is not supported",
    "definitions": "definitions is not supported",
    "dependencies": "dependencies is not supported",
    "id": "id is not supported",
    "patternProperties": "patternProperties is not supported",
}
_NOT_IN_BRANCHES = {
    "additionalProperties": "must be undefined to be structural",
    "default": "must be undefined to be structural",
    "description": "must be empty to be structural",
    "nullable": "must be false to be structural",
    "title": "must be empty to be structural",
    "type": "must be empty to be structural",
    "x-kubernetes-embedded-resource": "must be false to be structural",
    "x-kubernetes-int-or-string": "must be false to be structural",
    "x-kubernetes-list-map-keys": "must be empty to be structural",
    "x-kubernetes-list-type": "must be undefined to be structural",
    "x-kubernetes-map-type": "must be undefined to be structural",
    "x-kubernetes-preserve-unknown-fields": "must be false to be structural",
    "x-kubernetes-validations": "must be empty to be structural",
}
_COMBINATIONS = ("allOf", "anyOf", "oneOf")
_METADATA_FIELDS = frozenset({"name", "generateName"})


def validate_schema(schema: Schema, path: str) -> list[Cause]:
    kind = schema.get("type")
    if not kind:
        return [required(f"{path}.type", "must not be empty at the root")]
    if kind != "object":
        return [invalid(f"{path}.type", kind, "must be object at the root")]
    causes = _validate_root_metadata(schema, path)
    if schema.get("nullable"):
        causes.append(forbidden(f"{path}.nullable", "nullable cannot be true at the root"))
    causes += _validate_node(schema, path, "", 0)
    # Default values are only checked if the schema around them is valid.
    return causes or _validate_defaults(schema, path, is_root=True)


def _validate_root_metadata(schema: Schema, path: str) -> list[Cause]:
    metadata = (schema.get("properties") or {}).get("metadata")
    if not metadata:
        return []
    metadata_path = f"{path}.properties[metadata]"
    if metadata.get("type") not in (None, "object"):
        return [invalid(f"{metadata_path}.type", metadata["type"], "must be object")]
    if (
        set(metadata.get("properties") or {}) - _METADATA_FIELDS
        or metadata.get("additionalProperties")
        or metadata.get("required")
    ):
        return [
            forbidden(
                metadata_path,
                "must not specify anything other than name and generateName, but metadata is implicitly specified",
            )
        ]
    return []


def _validate_node(schema: Schema, path: str, place: str, depth: int) -> list[Cause]:
    """Validates the schema of a value and all schemas in it.

    `place` describes the value in the message about a missing type, for example "specified array items". It is empty at
    the root.
    """
    if depth > DEPTH_MAX:
        return [forbidden(path, f"nested more than {DEPTH_MAX} levels deep")]
    causes = [
        *_validate_unsupported(schema, path),
        *_validate_type(schema, path, place),
        *_validate_extensions(schema, path),
    ]
    properties, additional, items = (
        schema.get("properties") or {},
        schema.get("additionalProperties"),
        schema.get("items"),
    )
    if additional is False:
        causes.append(forbidden(f"{path}.additionalProperties", "additionalProperties cannot be set to false"))
    elif properties and additional is not None:
        causes.append(
            forbidden(f"{path}.additionalProperties", "additionalProperties and properties are mutual exclusive")
        )
    for name, child in properties.items():
        if depth == 0 and name == "metadata":
            continue
        causes += _validate_node(child, f"{path}.properties[{name}]", "specified object fields", depth + 1)
    if isinstance(additional, Mapping):
        causes += _validate_node(additional, f"{path}.additionalProperties", "specified object fields", depth + 1)
    if isinstance(items, Mapping):
        causes += _validate_node(items, f"{path}.items", "specified array items", depth + 1)
    for branch_path, branch in _list_branches(schema, path):
        causes += _validate_branch(branch, schema, branch_path, path, depth + 1)
    return causes


def _validate_unsupported(schema: Schema, path: str) -> list[Cause]:
    causes = [forbidden(f"{path}.{key}", why) for key, why in _UNSUPPORTED.items() if schema.get(key)]
    if schema.get("uniqueItems"):
        causes.append(
            forbidden(
                f"{path}.uniqueItems",
                "uniqueItems cannot be set to true since the runtime complexity becomes quadratic",
            )
        )
    if isinstance(schema.get("items"), list):
        causes.append(forbidden(f"{path}.items", "items must be a schema object and not an array"))
    if schema.get("pattern"):
        try:
            compile_pattern(schema["pattern"])
        except BadPattern as error:
            causes.append(
                invalid(f"{path}.pattern", schema["pattern"], f"must be a valid regular expression, but isn't: {error}")
            )
    return causes


def _validate_type(schema: Schema, path: str, place: str) -> list[Cause]:
    kind = schema.get("type") or ""
    if kind and kind not in _TYPES:
        return [not_supported(f"{path}.type", kind, _TYPES)]
    if schema.get("x-kubernetes-int-or-string"):
        return []  # the type has no effect if this extension is set
    causes: list[Cause] = []
    if not kind and not schema.get("x-kubernetes-preserve-unknown-fields") and place:
        causes.append(required(f"{path}.type", f"must not be empty for {place}"))
    if kind == "array" and schema.get("items") is None:
        causes.append(required(f"{path}.items", "must be specified"))
    return causes


def _validate_extensions(schema: Schema, path: str) -> list[Cause]:
    kind, causes = schema.get("type") or "", list[Cause]()
    if schema.get("x-kubernetes-preserve-unknown-fields") is False:
        causes.append(invalid(f"{path}.x-kubernetes-preserve-unknown-fields", False, "must be true or undefined"))
    if schema.get("x-kubernetes-embedded-resource"):
        if kind != "object":
            detail = "must be object if x-kubernetes-embedded-resource is true"
            causes.append(invalid(f"{path}.type", kind, detail) if kind else required(f"{path}.type", detail))
        if not schema.get("properties") and not schema.get("x-kubernetes-preserve-unknown-fields"):
            detail = (
                "must not be empty if x-kubernetes-embedded-resource is true without"
                " x-kubernetes-preserve-unknown-fields"
            )
            causes.append(required(f"{path}.properties", detail))
    map_type = schema.get("x-kubernetes-map-type")
    if map_type is not None:
        if map_type not in ("atomic", "granular"):
            causes.append(not_supported(f"{path}.x-kubernetes-map-type", map_type, ("atomic", "granular")))
        if kind != "object":
            detail = "must be object if x-kubernetes-map-type is specified"
            causes.append(invalid(f"{path}.type", kind, detail) if kind else required(f"{path}.type", detail))
    return causes + _validate_list_type(schema, path, kind)


def _validate_list_type(schema: Schema, path: str, kind: str) -> list[Cause]:
    list_type, keys = schema.get("x-kubernetes-list-type"), schema.get("x-kubernetes-list-map-keys") or []
    causes: list[Cause] = []
    if list_type is None:
        return (
            [required(f"{path}.x-kubernetes-list-type", "must be map if x-kubernetes-list-map-keys is non-empty")]
            if keys
            else []
        )
    if list_type not in ("atomic", "map", "set"):
        causes.append(not_supported(f"{path}.x-kubernetes-list-type", list_type, ("atomic", "map", "set")))
    if kind != "array":
        detail = "must be array if x-kubernetes-list-type is specified"
        return [*causes, invalid(f"{path}.type", kind, detail) if kind else required(f"{path}.type", detail)]
    if list_type != "map" and keys:
        causes.append(
            invalid(
                f"{path}.x-kubernetes-list-type", list_type, "must be map if x-kubernetes-list-map-keys is non-empty"
            )
        )
    items = schema.get("items")
    if isinstance(items, Mapping) and list_type == "map":
        causes += _validate_map_keys(keys, items, path)
    if isinstance(items, Mapping) and list_type == "set":
        causes += _validate_set_items(items, path)
    return causes


def _validate_map_keys(keys: Sequence[str], items: Schema, path: str) -> list[Cause]:
    keys_path = f"{path}.x-kubernetes-list-map-keys"
    if not keys:
        return [required(keys_path, "must not be empty if x-kubernetes-list-type is map")]
    causes: list[Cause] = []
    if items.get("type") != "object":
        causes.append(
            invalid(
                f"{path}.items.type",
                items.get("type") or "",
                "must be object if parent array's x-kubernetes-list-type is map",
            )
        )
    first, required_keys = find_first_positions(keys), set(items.get("required") or ())
    for index, key in enumerate(keys):
        key_schema = (items.get("properties") or {}).get(key)
        if first[key] < index:
            causes.append(duplicate(f"{keys_path}[{index}]", key))
        elif key_schema is None:
            causes.append(invalid(f"{keys_path}[{index}]", key, "entries must all be names of item properties"))
        else:
            key_path = f"{path}.items.properties[{key}]"
            if key_schema.get("type") in ("array", "object"):
                causes.append(
                    invalid(
                        f"{key_path}.type",
                        key_schema["type"],
                        "must be a scalar type if parent array's x-kubernetes-list-type is map",
                    )
                )
            if key_schema.get("nullable"):
                causes.append(
                    forbidden(
                        f"{key_path}.nullable",
                        "this property is in x-kubernetes-list-map-keys, so it cannot be nullable",
                    )
                )
            if "default" not in key_schema and key not in required_keys:
                detail = (
                    "this property is in x-kubernetes-list-map-keys, so it must have a default or be a required"
                    " property"
                )
                causes.append(required(f"{key_path}.default", detail))
    return causes


def _validate_set_items(items: Schema, path: str) -> list[Cause]:
    causes: list[Cause] = []
    if items.get("nullable"):
        causes.append(forbidden(f"{path}.items.nullable", "cannot be nullable when x-kubernetes-list-type is set"))
    if items.get("type") == "object" and items.get("x-kubernetes-map-type") != "atomic":
        value = items.get("x-kubernetes-map-type") or ""
        causes.append(
            invalid(
                f"{path}.items.x-kubernetes-map-type",
                value,
                "must be atomic as item of a list with x-kubernetes-list-type=set",
            )
        )
    if items.get("type") == "array" and items.get("x-kubernetes-list-type", "atomic") != "atomic":
        value = items["x-kubernetes-list-type"]
        causes.append(
            invalid(
                f"{path}.items.x-kubernetes-list-type",
                value,
                "must be atomic as item of a list with x-kubernetes-list-type=set",
            )
        )
    return causes


# -- combinations


def _list_branches(schema: Schema, path: str) -> list[tuple[str, Schema]]:
    branches = [
        (f"{path}.{keyword}[{index}]", branch)
        for keyword in _COMBINATIONS
        for index, branch in enumerate(schema.get(keyword) or ())
    ]
    return [*branches, (f"{path}.not", schema["not"])] if isinstance(schema.get("not"), Mapping) else branches


def _validate_branch(branch: Schema, outside: Schema | None, path: str, outside_path: str, depth: int) -> list[Cause]:
    """Validates a branch of a combination. `outside` is the schema of the same value outside of the combination.

    Each value must have a schema there, because only this schema defines its type and default.
    """
    if depth > DEPTH_MAX:
        return [forbidden(path, f"nested more than {DEPTH_MAX} levels deep")]
    int_or_string = bool(outside and outside.get("x-kubernetes-int-or-string"))
    causes = [*_validate_unsupported(branch, path)]
    for key, why in _NOT_IN_BRANCHES.items():
        if branch.get(key) is not None and branch[key] is not False and not (key == "type" and int_or_string):
            causes.append(forbidden(f"{path}.{key}", why))
    outside_properties = (outside or {}).get("properties") or {}
    for name, child in (branch.get("properties") or {}).items():
        outside_child = outside_properties.get(name)
        if outside_child is None and isinstance((outside or {}).get("additionalProperties"), Mapping):
            outside_child = (outside or {})["additionalProperties"]
        child_path, outside_child_path = f"{path}.properties[{name}]", f"{outside_path}.properties[{name}]"
        if outside_child is None and not (name == "metadata" and outside is not None):
            causes.append(required(outside_child_path, f"because it is defined in {child_path}"))
        causes += _validate_branch(child, outside_child, child_path, outside_child_path, depth + 1)
    if isinstance(branch.get("items"), Mapping):
        items = (outside or {}).get("items")
        if not isinstance(items, Mapping):
            causes.append(required(f"{outside_path}.items", f"because it is defined in {path}.items"))
            items = None
        causes += _validate_branch(branch["items"], items, f"{path}.items", f"{outside_path}.items", depth + 1)
    for child_path, child in _list_branches(branch, path):
        causes += _validate_branch(child, outside, child_path, outside_path, depth + 1)
    return causes


# -- defaults


def _validate_defaults(schema: Schema, path: str, *, is_root: bool = False) -> list[Cause]:
    causes: list[Cause] = []
    if schema.get("default") is not None:
        causes += _validate_default(schema, schema["default"], f"{path}.default")
    for name, child in (schema.get("properties") or {}).items():
        if not (is_root and name == "metadata"):
            causes += _validate_defaults(child, f"{path}.properties[{name}]")
    for keyword in ("items", "additionalProperties"):
        if isinstance(schema.get(keyword), Mapping):
            causes += _validate_defaults(schema[keyword], f"{path}.{keyword}")
    return causes


def _validate_default(schema: Schema, value: Any, path: str) -> list[Cause]:
    if find_unknown_fields(schema, value):
        return [invalid(path, value, "must not have unknown fields")]
    causes = Checker(schema, is_resource=False).check(value)
    return [
        Cause(
            cause.reason,
            cause.message,
            cause.field if cause.field == NOWHERE else f"{path}.{cause.field}".removesuffix("."),
        )
        for cause in causes
    ]
