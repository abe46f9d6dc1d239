"""Computes how large the values of a structural schema can be. The cost estimate of rules (`cost`) needs the sizes.

    {"type": "array", "maxItems": 10, "items": {"type": "string"}}     10 items, each with up to 3 MB

Without a limit in the schema, the size of a request is the limit. An array can then contain as many items as fit into a
request, if each has its smallest size.

Source: apiserver/pkg/cel/common/schemas.go.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api.objects import metadata_of
from k8sfromscratch.core.cel.schema import escape_property

REQUEST_BYTES_MAX = 3 * 1024 * 1024
_TIME_SIZES = {"duration": (32, 3), "date": (12, 12), "date-time": (32, 21)}
"""(maximum length, minimum number of bytes in JSON) by format."""
_NAME_LENGTH_MAX = 253


@dataclass(frozen=True, slots=True)
class Bounds:
    """The limits of a value.

    `size_max` is the largest result of `size()`. It is 0 for values without a size. `bytes_min` is the smallest number of
    bytes in JSON. `elements` are the items of a list or the values of a map.
    """

    size_max: int
    bytes_min: int
    fields: Mapping[str, "Bounds"] = field(default_factory=dict)
    elements: "Bounds | None" = None
    is_map: bool = False

    def find(self, path: Sequence[str]) -> "Bounds | None":
        """Returns the limits below a path of fields, `@items`, `@values` and `@keys`, or None if they are unknown."""
        found: Bounds | None = self
        for step in path:
            if found is None:
                return None
            if step == "@keys":
                found = _KEY if found.is_map else None
            else:
                found = found.elements if step in ("@items", "@values") else found.fields.get(step)
        return found


_KEY = Bounds(0, 2)
_SCALARS = {"boolean": Bounds(0, 4), "integer": Bounds(0, 1), "number": Bounds(0, 1)}


def find_bounds(schema: Mapping[str, Any], *, is_resource: bool = False) -> Bounds | None:
    """Returns the limits of the values of a schema, or None if expressions cannot read them."""
    if schema.get("x-kubernetes-int-or-string"):
        return Bounds(_find_length_max(schema), 1)
    match schema.get("type"):
        case "array":
            return _find_list_bounds(schema)
        case "object":
            return _find_object_bounds(schema, is_resource)
        case "string":
            return _find_string_bounds(schema)
        case kind:
            return _SCALARS.get(str(kind))


def _find_length_max(schema: Mapping[str, Any]) -> int:
    """Returns the largest number of bytes of a text. A character has up to 4 bytes."""
    length = schema.get("maxLength")
    return REQUEST_BYTES_MAX - 2 if length is None else max(length, 0) * 4


def _find_string_bounds(schema: Mapping[str, Any]) -> Bounds:
    if schema.get("format") in _TIME_SIZES:
        return Bounds(*_TIME_SIZES[schema["format"]])
    if schema.get("format") == "byte":
        length = schema.get("maxLength")
        return Bounds(REQUEST_BYTES_MAX - 2 if length is None else max(length, 0), 2)
    if schema.get("maxLength") is None and schema.get("enum"):
        return Bounds(max((len(value.encode()) for value in schema["enum"] if isinstance(value, str)), default=0), 2)
    return Bounds(_find_length_max(schema), 2)


def _find_list_bounds(schema: Mapping[str, Any]) -> Bounds | None:
    items = find_bounds_of_child(schema.get("items"))
    if items is None:
        return None
    count = schema.get("maxItems")
    count_max = (REQUEST_BYTES_MAX - 2) // (items.bytes_min + 1) if count is None else max(count, 0)
    return Bounds(count_max, 2, elements=items)


def _find_object_bounds(schema: Mapping[str, Any], is_resource: bool) -> Bounds | None:
    extra = schema.get("additionalProperties")
    if isinstance(extra, Mapping):
        values = find_bounds_of_child(extra)
        if values is None:
            return None
        count = schema.get("maxProperties")
        count_max = (REQUEST_BYTES_MAX - 2) // (values.bytes_min + 6) if count is None else max(count, 0)
        return Bounds(count_max, 2, elements=values, is_map=True)
    properties: dict[str, Any] = dict(schema.get("properties") or {})
    if is_resource:
        own = metadata_of(properties).get("properties") or {}
        names = {key: _limit_name(own.get(key) or {}) for key in ("name", "generateName")}
        metadata = {"type": "object", "properties": names}
        properties |= {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": metadata}
    required = set(schema.get("required") or ())
    fields: dict[str, Bounds] = {}
    bytes_min = 2
    for key, child in properties.items():
        bounds = find_bounds_of_child(child)
        if bounds is None:
            continue
        if (escaped := escape_property(key)) is not None:
            fields[escaped] = bounds
        if key in required and child.get("default") is None:
            bytes_min += len(key.encode()) + bounds.bytes_min + 4
    return Bounds(0, bytes_min, fields)


def _limit_name(schema: Mapping[str, Any]) -> Mapping[str, Any]:
    return {"type": "string", "maxLength": min(schema.get("maxLength", _NAME_LENGTH_MAX), _NAME_LENGTH_MAX)}


def find_bounds_of_child(schema: Any) -> Bounds | None:
    if not isinstance(schema, Mapping):
        return None
    return find_bounds(schema, is_resource=bool(schema.get("x-kubernetes-embedded-resource")))
