"""Converts errors of validators to the messages of Go's JSON decoder, because users search for these.

    {"spec": {"containers": "x"}}    json: cannot unmarshal string into Go struct field PodSpec.spec.containers of type []v1.Container

Paths in these messages contain neither indexes nor map keys. Paths of unknown fields, which the strict decoder reports,
contain both.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.encoding.json_body import get_json_type
from k8sfromscratch.api.schema.compile import SCALAR_ERROR
from k8sfromscratch.api.schema.node import SchemaNode

Location = tuple[str | int, ...]

_GO_SCALARS = {"string": "string", "boolean": "bool", "number": "float64"}
_CUSTOM_DECODERS = {"quantity", "date-time"}


def format_path(location: Iterable[str | int]) -> str:
    """Formats the path of a field: `spec.containers[0].image`."""
    text = ""
    for step in location:
        text += f"[{step}]" if isinstance(step, int) else f".{step}" if text else step
    return text


def sort_by_position(locations: Iterable[Location], document: Any) -> list[Location]:
    """Sorts locations by their position in the document, in which Go's decoder finds them."""

    indexes: dict[int, dict[Any, int]] = {}  # id of a map -> key -> position

    def position(location: Location) -> list[int]:
        order, value = [], document
        for step in location:
            if isinstance(value, Mapping):
                if id(value) not in indexes:
                    indexes[id(value)] = {key: index for index, key in enumerate(value)}
                order.append(indexes[id(value)].get(step, len(value)))
                value = value.get(step)
            elif isinstance(value, Sequence) and isinstance(step, int):
                order.append(step)
                value = value[step]
        return order

    return sorted(locations, key=position)


def build_decode_message(root: SchemaNode, error: Mapping[str, Any]) -> str:
    """Converts an error of pydantic-core to the message of Go's decoder."""
    if error["type"] == SCALAR_ERROR:
        return error["msg"]
    node, struct, fields = root, root.go_type, []
    for step in error["loc"]:
        if node.is_struct:
            struct = node.go_type or struct
            fields.append(step)
        child = node.child(step)
        if child is None:
            break
        node = child
    value = error["input"]
    if node.is_int_or_string:
        return f"json: cannot unmarshal {_name_json_type(value)} into Go value of type int32"
    if node.format in _CUSTOM_DECODERS:
        return f"json: cannot unmarshal {_name_json_type(value)} into Go value of type string"
    json_type = _name_json_type(value)
    if json_type == "number" and node.type == "integer":
        json_type = f"number {value}"
    if not fields:
        return f"json: cannot unmarshal {json_type} into Go value of type {_name_go_type(node)}"
    return f"json: cannot unmarshal {json_type} into Go struct field {struct}.{'.'.join(fields)} of type {_name_go_type(node)}"


def _name_json_type(value: Any) -> str:
    """Returns the name that Go's decoder has for the type."""
    json_type = get_json_type(value)
    return {"boolean": "bool", "integer": "number"}.get(json_type, json_type)


def _name_go_type(node: SchemaNode) -> str:
    if node.is_struct:
        return ".".join(node.ref.split(".")[-2:]) if node.ref else "struct"
    if node.format == "byte":
        return "[]uint8"
    match node.type:
        case "array":
            return f"[]{_name_go_type(node.items) if node.items else 'interface {}'}"
        case "object":
            return f"map[string]{_name_go_type(node.additional) if node.additional else 'interface {}'}"
        case "integer":
            return node.format or "int64"
        case kind:
            return _GO_SCALARS.get(kind, "interface {}")
