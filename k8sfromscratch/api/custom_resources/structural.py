"""Prunes, completes and validates custom resources with the schema of their CustomResourceDefinition.

    schema = StructuralSchema(openapi_v3_schema)
    schema.prune(obj)                 removes unknown fields and nulls; returns the paths of the unknown fields
    schema.apply_defaults(obj)        adds the default values of the schema
    schema.validate(obj, old)         causes with upstream's messages; does not check values that `old` already had (KEP-4008)

`api.schema.decode` decodes built-in kinds and reports the first error of Go's decoder. For custom resources, upstream's
OpenAPI validator reports all wrong values. They therefore have this second validator.

`rules` validates the schema itself, and `values` the values.
"""

from collections.abc import Mapping
from copy import deepcopy
from functools import cached_property
from typing import Any

from k8sfromscratch.api.custom_resources import embedded as structural_embedded
from k8sfromscratch.api.custom_resources.values import Checker
from k8sfromscratch.api.encoding.json_body import PATH_CHARS_MAX
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode

META_FIELDS = frozenset({"apiVersion", "kind", "metadata"})
UNKNOWN_MAX = 100
"""The maximum number of unknown fields in an error or warning. Upstream has the same limit."""

_NONE: Mapping[str, Any] = {}


class StructuralSchema:
    """The schema of a custom resource. `raw` is an openAPIV3Schema that `rules` has validated."""

    def __init__(self, raw: Mapping[str, Any]) -> None:
        self.raw = raw

    def prune(self, obj: Object) -> list[str]:
        """Removes the unknown fields of `obj` and returns their paths.

        Also removes null fields that are not nullable and have no default. For example, `spec:` is null in YAML if only
        a comment follows. Null items of lists remain, and validation reports them.
        """
        unknown: list[str] = []
        _prune(self.raw, obj, "", unknown, is_resource=True)
        return unknown

    def apply_defaults(self, obj: Object) -> None:
        """Adds missing default values to `obj`."""
        if self.has_defaults:
            _apply_defaults(self.raw, obj)

    @cached_property
    def has_defaults(self) -> bool:
        return _has_defaults(self.raw)

    @cached_property
    def has_embedded(self) -> bool:
        return structural_embedded.has_embedded(self.raw)

    def validate(self, obj: Object, old: Object | None = None) -> list[Cause]:
        causes = self._checker.check(obj, old)
        return causes + structural_embedded.validate(self.raw, obj) if self.has_embedded else causes

    @cached_property
    def _checker(self) -> Checker:
        return Checker(self.raw)

    def node(self, resolve: Any, object_meta: str) -> SchemaNode:
        """Returns the tree for server-side apply. It includes the fields that all objects have."""
        common = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": {"$ref": object_meta}}
        return SchemaNode({**self.raw, "properties": {**self.raw.get("properties", {}), **common}}, resolve)


def find_unknown_fields(raw: Mapping[str, Any], value: Any, *, is_resource: bool = False) -> list[str]:
    """Returns the paths of the fields that pruning would remove from the value."""
    unknown: list[str] = []
    _prune(raw, deepcopy(value), "", unknown, is_resource=is_resource)
    return unknown


def _prune(
    schema: Mapping[str, Any],
    value: Any,
    path: str,
    unknown: list[str],
    *,
    is_resource: bool = False,
    preserved: bool = False,
) -> None:
    """Removes the unknown fields of a value.

    `x-kubernetes-preserve-unknown-fields` also applies to the items of a list (`preserved`), but not to the properties
    that the schema names. `additionalProperties: true` allows any property, but removes the fields within it.
    """
    preserved = preserved or bool(schema.get("x-kubernetes-preserve-unknown-fields"))
    if isinstance(value, list):
        for index, item in enumerate(value):
            _prune(schema.get("items") or _NONE, item, f"{path}[{index}]", unknown, preserved=preserved)
        return
    if not isinstance(value, dict):
        return
    is_resource = is_resource or bool(schema.get("x-kubernetes-embedded-resource"))
    properties, additional = schema.get("properties") or _NONE, schema.get("additionalProperties")
    for name in list(value):
        if is_resource and name in META_FIELDS:
            continue
        child = properties.get(name)
        if child is None and isinstance(additional, Mapping):
            child = additional
        inner = (f"{path}.{name}" if path else name)[:PATH_CHARS_MAX]
        if child is not None:
            if value[name] is None and not child.get("nullable") and child.get("default") is None:
                del value[name]
                continue
            _prune(child, value[name], inner, unknown)
        elif additional is True:
            _prune(_NONE, value[name], inner, unknown)
        elif not preserved:
            if len(unknown) < UNKNOWN_MAX:
                unknown.append(inner)
            del value[name]


def _apply_defaults(schema: Mapping[str, Any], value: Any) -> None:
    if isinstance(value, dict):
        properties, additional = schema.get("properties") or _NONE, schema.get("additionalProperties")
        for name, child in properties.items():
            if child.get("default") is not None and (
                name not in value or (value[name] is None and not child.get("nullable"))
            ):
                value[name] = deepcopy(child["default"])
        for name, item in value.items():
            child_schema = properties.get(name) or additional
            if isinstance(child_schema, Mapping):
                if (
                    item is None
                    and isinstance(additional, Mapping)
                    and name not in properties
                    and _replaces_null(child_schema)
                ):
                    value[name] = deepcopy(child_schema["default"])
                _apply_defaults(child_schema, value[name])
    elif isinstance(value, list):
        items = schema.get("items")
        if isinstance(items, Mapping):
            for index, item in enumerate(value):
                if item is None and _replaces_null(items):
                    value[index] = deepcopy(items["default"])
                _apply_defaults(items, value[index])


def _replaces_null(schema: Mapping[str, Any]) -> bool:
    return schema.get("default") is not None and not schema.get("nullable")


def _has_defaults(schema: Mapping[str, Any]) -> bool:
    if schema.get("default") is not None:
        return True
    children = [*(schema.get("properties") or _NONE).values(), schema.get("items"), schema.get("additionalProperties")]
    return any(_has_defaults(child) for child in children if isinstance(child, Mapping))
