"""Gives objects the fields that Go's JSON encoder would write: omits empty ones, and adds those that it always writes.

A client that reads an object into Go types and writes it back sends the fields in this form. If the apiserver stored
another form, such a write would change the object.

    sent      {"containers": [{"name": "c", "args": []}], "tolerations": [], "priority": 0}
    stored    {"containers": [{"name": "c", "resources": {}}], "priority": 0}

`json_fields.txt` has a line for each struct. It lists the fields that are written although they have a zero value:
`name` is always written, `*name` (a pointer) is written if it is set, and `?name` is a pointer that is null otherwise.
All other fields are omitted if they are zero, `false`, or an empty string, list or map. `scripts/json_fields.py` prints
the file.

The results contain no nulls: such a list is empty, and another such field is absent. `null_fields` adds them for clients.

`compile` adds fields while it checks an object. This module omits fields with a serializer of pydantic-core,
whose option `exclude_defaults` omits default values. Both are compiled code and take a third of the time of the check.
"""

from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from pydantic_core import CoreSchema, SchemaSerializer, core_schema

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.data import find_listed_type
from k8sfromscratch.api.schema.node import SchemaNode

_FILE = Path(__file__).parents[1] / "json_fields.txt"
_ZEROS: Mapping[str, Any] = {"string": "", "integer": 0, "number": 0, "boolean": False, "array": [], "object": {}}
_NULL_FORMATS = frozenset({"date-time", "byte"})
"""Formats of fields whose zero value is null in JSON."""
_ANY = core_schema.any_schema()


class KeptFields(NamedTuple):
    """The fields of a struct that are written with a zero value: `always`, or only if they are set (`pointers`)."""

    always: frozenset[str]
    pointers: frozenset[str]
    nullable: frozenset[str]
    """The pointers that are written as null if they are not set."""


@cache
def _read_lines() -> Mapping[str, str]:
    return dict(line.partition(" ")[::2] for line in _FILE.read_text().splitlines())


@cache
def find_kept_fields(definition: str) -> KeptFields:
    """Returns the kept fields of a definition, which has a full name such as `io.k8s.api.core.v1.Pod`.

    Raises KeyError if the definition has no line in the file.
    """
    names = _read_lines()[find_listed_type(definition)].split()
    return KeptFields(
        frozenset(name for name in names if name[0] not in "*?"),
        frozenset(name[1:] for name in names if name[0] in "*?"),
        frozenset(name[1:] for name in names if name[0] == "?"),
    )


def build_zero_value(node: SchemaNode) -> Any:
    """Returns the value of a field that is always written but not set. Returns None if upstream writes null."""
    if node.is_struct:
        fields = {
            name: build_zero_value(node.properties[name])
            for name in find_kept_fields(node.ref).always & node.properties.keys()
        }
        return {name: value for name, value in fields.items() if value is not None}
    if node.is_int_or_string:
        return 0
    if node.format == "quantity":
        return "0"
    return None if node.is_free_form or node.format in _NULL_FORMATS else _ZEROS.get(node.type)


def compile_omitter(root: SchemaNode) -> Callable[[Object], Object]:
    """Returns a function that copies an object of this definition without its empty fields."""
    compiler = _Compiler()
    schema = compiler.build_schema(root)
    serializer = SchemaSerializer(core_schema.definitions_schema(schema, compiler.definitions))
    return lambda obj: serializer.to_python(obj, exclude_defaults=True, warnings=False)


class _Compiler:
    def __init__(self) -> None:
        self._started: set[str] = set()
        self.definitions: list[CoreSchema] = []

    def build_schema(self, node: SchemaNode) -> CoreSchema:
        """Returns the serializer for a node. It is `_ANY` for values without structs, which are copied unchanged."""
        if node.is_struct:
            if node.ref not in self._started:
                self._started.add(node.ref)
                self.definitions.append({**self._build_struct(node), "ref": node.ref})
            return core_schema.definition_reference_schema(node.ref)
        child = node.items or node.additional
        inner = _ANY if child is None else self.build_schema(child)
        if inner is _ANY:
            return _ANY
        return core_schema.list_schema(inner) if node.items else core_schema.dict_schema(_ANY, inner)

    def _build_struct(self, node: SchemaNode) -> CoreSchema:
        kept = find_kept_fields(node.ref)
        fields = {}
        for name, child in node.properties.items():
            schema = self.build_schema(child)
            is_omitted = name not in kept.always | kept.pointers and not child.is_struct and not child.is_free_form
            if is_omitted and child.type in _ZEROS:
                schema = core_schema.with_default_schema(schema, default=_ZEROS[child.type])
            elif name in kept.always and build_zero_value(child) is None:
                schema = core_schema.with_default_schema(schema, default=None)
            fields[name] = core_schema.typed_dict_field(schema, required=False)
        return core_schema.typed_dict_schema(fields, extra_behavior="allow")
