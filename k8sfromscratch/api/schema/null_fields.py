"""Adds and removes the nulls that Go's JSON encoder writes for unset times, lists and pointers of built-in kinds.

    inside the apiserver    {"kind": "Event"}                              {"kind": "Role", "rules": []}
    stored and sent         {"kind": "Event", "lastTimestamp": null, …}    {"kind": "Role", "rules": null}

Clients without types rely on these keys. Validation, patches and comparisons are simpler if an unset value has only one
form. The apiserver therefore adds the nulls when it encodes an object, and removes them when it decodes one.

`json_fields` defines the fields. Both functions ignore values of a wrong type, and objects of other kinds.
"""

from collections.abc import Mapping
from functools import cache
from itertools import repeat
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.decode import find_definition, find_definition_name
from k8sfromscratch.api.schema.json_fields import build_zero_value, find_kept_fields
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.common.records import record


@record
class _Places:
    """The fields of a struct that can be null, and the fields with such structs below them."""

    values: tuple[str, ...]
    lists: tuple[str, ...]
    children: "Mapping[str, _Places]"
    of_map: "_Places | None" = None
    """For a map: the places in each of its values."""


def with_nulls(obj: Object) -> Object:
    """Returns the object with its nulls. Does not change the argument, and shares the unchanged parts with it."""
    places = _find_places(obj)
    return obj if places is None else _add(obj, places)


def drop_nulls(obj: Object) -> Object:
    """Removes the nulls of `with_nulls` from the object itself, and returns it."""
    places = _find_places(obj)
    if places is not None:
        _drop(obj, places)
    return obj


def _add(value: Any, places: _Places) -> Any:
    if type(value) is not dict:
        return [*map(_add, value, repeat(places))] if type(value) is list else value
    if places.of_map is not None:
        return dict(zip(value, _add([*value.values()], places.of_map), strict=True))
    value = value.copy()
    for name in places.values:
        value.setdefault(name)
    for name in places.lists:
        if not value.get(name):
            value[name] = None
    for name in places.children:
        if name in value:
            value[name] = _add(value[name], places.children[name])
    return value


def _drop(value: Any, places: _Places) -> None:
    if type(value) is not dict:
        for item in value if type(value) is list else ():
            _drop(item, places)
    elif places.of_map is not None:
        _drop([*value.values()], places.of_map)
    else:
        for name in places.values:
            if value.get(name, "") is None:
                del value[name]
        for name in places.lists:
            if value.get(name, "") is None:
                value[name] = []
        for name in places.children:
            if name in value:
                _drop(value[name], places.children[name])


def _find_places(obj: Object) -> _Places | None:
    definition = find_definition_name(obj.get("apiVersion", ""), obj.get("kind", ""))
    return None if definition is None else _list_places(definition)


@cache
def _list_places(definition: str) -> _Places | None:
    """Returns None if no field of the definition can be null, at any depth."""
    if definition.endswith(".JSONSchemaProps"):  # the only definition that contains itself
        return None
    kept, fields = find_kept_fields(definition), find_definition(definition).properties
    zeros = {name: build_zero_value(node) for name, node in fields.items() if name in kept.always}
    places = _Places(
        tuple(name for name in fields if name in kept.nullable or zeros.get(name, "") is None),
        tuple(name for name, zero in zeros.items() if zero == []),
        {name: below for name, node in fields.items() if (below := _list_places_below(node))},
    )
    return places if places.values or places.lists or places.children else None


def _list_places_below(node: SchemaNode) -> _Places | None:
    element = node.items or node.additional or node
    places = _list_places(element.ref) if element.is_struct else None
    return _Places((), (), {}, places) if places and node.additional else places
