"""Converts the OpenAPI schemas of the API's kinds to CEL types.

`schema` converts the structural schemas of CustomResourceDefinitions. The schemas of this module can contain themselves
(JSONSchemaProps), so a type reads its fields when an expression first uses them.
"""

from collections.abc import Iterator, Mapping
from functools import cached_property

from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.core.cel.schema import escape_property
from k8sfromscratch.core.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    CelType,
    Field,
    list_of,
    map_of,
)

_SIMPLE = {"boolean": BOOL, "integer": INT, "number": DOUBLE}
_STRINGS = {"byte": BYTES, "duration": DURATION, "date": TIMESTAMP, "date-time": TIMESTAMP, "quantity": DYN}
"""The types of strings by format. Upstream's schemas have no type for quantities."""


class _Fields(Mapping[str, Field]):
    def __init__(self, node: SchemaNode, name: str) -> None:
        self._node, self._name = node, name

    @cached_property
    def _fields(self) -> dict[str, Field]:
        fields: dict[str, Field] = {}
        for name, child in self._node.properties.items():
            if (escaped := escape_property(name)) is not None:
                field = Field(name, convert_node(child, f"{self._name}.{name}"))
                # Expressions can also use keywords, such as `namespace`, without escaping.
                fields |= {escaped: field, name: field}
        return fields

    def __getitem__(self, name: str) -> Field:
        return self._fields[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._fields)

    def __len__(self) -> int:
        return len(self._fields)


def convert_node(node: SchemaNode, name: str) -> CelType:
    """Returns the type of the values that match a schema. Values of any type, and objects with any fields, are dyn."""
    if node.is_int_or_string or node.is_free_form:
        return DYN
    match node.type:
        case "string":
            return _STRINGS.get(node.format, STRING)
        case "array":
            return list_of(DYN if node.items is None else convert_node(node.items, f"{name}.@idx"))
        case "object":
            if node.additional is not None:
                return map_of(STRING, convert_node(node.additional, f"{name}.@elem"))
            return CelType("object", name=node.ref or name, fields=_Fields(node, name)) if node.is_struct else DYN
    return _SIMPLE.get(node.type, DYN)
