"""Generates unusual values for every field of an object from its schema.

    {"spec": {"port": 80}}  ─►  Change(("spec", "port"), MISSING), … None, 0, -1, 2147483647, and so on for all fields

A change sets one field to one value or removes it. Fields that the object does not have are also changed, including
fields below them: their parents are created. The apiserver must decide whether the result is valid.
"""

import copy
import itertools
import pathlib
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode

Path = tuple[str | int, ...]

FULL_OBJECTS: Final = pathlib.Path(__file__).with_name("full_objects.yaml")
"""Valid objects with many fields, from which the changes start."""
MISSING: Final = object()
LONG: Final = '%s {0} "é\n' * 1000

_NUMBERS = {"int32": 2**31 - 1, "int64": 2**63 - 1, "double": -1.5e300}
_TIMES = ("0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z")
_JSON: tuple[Any, ...] = ("", [], {}, {"": None}, 0, True)


class Change(NamedTuple):
    path: Path
    value: Any
    field: tuple[str, ...]
    """Names of the field in the schema, without indices. In a recursive definition, a field has the same name at every
    depth.
    """

    def apply(self, obj: Object) -> Object:
        """Returns a changed copy of the object."""
        result = copy.deepcopy(obj)
        at: Any = result
        for step, following in itertools.pairwise(self.path):
            parent: Any = [] if isinstance(following, int) else {}
            if isinstance(step, int):
                if len(at) <= step:
                    at.append(parent)
            elif at.get(step) is None:
                at[step] = parent
            at = at[step]
        if self.value is MISSING:
            at.pop(self.path[-1], None)
        else:
            at[self.path[-1]] = self.value
        return result

    def __str__(self) -> str:
        value = "missing" if self.value is MISSING else repr(self.value)
        return f"{'.'.join(map(str, self.path))}: {value if len(value) < 100 else f'{value[:100]}…'}"


def changes(schema: SchemaNode, obj: Object) -> Iterator[Change]:
    """Yields all changes of an object. A recursive definition is entered again only if the object has a value there."""
    return _below(schema, obj, (), (), {})


def _below(
    node: SchemaNode, value: Any, path: Path, field: tuple[str, ...], entered: Mapping[str, tuple[str, ...]]
) -> Iterator[Change]:
    """Yields the changes of a value and of the fields in it.

    `entered` maps the definitions around the value to the field at which each was first entered.
    """
    if node.ref in entered:
        if value is None:
            return
        field = entered[node.ref]
    elif node.ref:
        entered = {**entered, node.ref: field}
    for name, child in node.properties.items():
        present = value.get(name) if value else None
        for odd in _odd_values(child, present):
            yield Change((*path, name), odd, (*field, name))
        yield from _below(child, present, (*path, name), (*field, name), entered)
    if node.items is not None:
        for index, item in enumerate(value or [None]):
            yield from _below(node.items, item, (*path, index), field, entered)
    if node.additional is not None and value:
        for key, item in value.items():
            yield from _below(node.additional, item, (*path, key), field, entered)


def _odd_values(node: SchemaNode, present: Any) -> Iterator[Any]:
    yield from (MISSING, None)
    if node.items is not None:
        yield from ([], [_empty(node.items)], [None])
        if present:
            yield present * 2
    elif node.type == "object":
        yield {}
        if not node.is_struct:
            of = _empty(node.additional) if node.additional is not None else ""
            yield from ({"a": of}, {"": of}, {"a": None})
    elif node.type == "boolean":
        yield from (False, True)
    elif node.type in ("integer", "number"):
        yield from (0, -1, _NUMBERS[node.format])
    elif node.format == "date-time":
        yield from _TIMES
    elif node.type == "string":
        yield from ("", LONG)
    else:
        yield from _JSON


def _empty(node: SchemaNode) -> Any:
    return {"array": [], "object": {}, "boolean": False, "integer": 0, "number": 0}.get(node.type, "")
