"""Combines a user's edit of an object with the changes that other clients have made since the user began.

    original                   edited                     latest                     result
    containers:                containers:                containers:                containers:
    - {name: app, image: a}    - {name: app, image: b}    - {name: app, image: a}    - {name: app, image: b}
                                                          - {name: log, image: c}    - {name: log, image: c}

The result is that of `kubectl edit`: maps merge by their keys, and lists by the merge key of the schema. Other lists,
which include all lists of custom resources, are one value. If kubectl would silently overwrite a change of another
client, the result contains the user's value, and a Conflict with both.

None stands for a missing field, as in a patch.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode


@dataclass(frozen=True, slots=True)
class Conflict:
    """`field` names the items of lists by their merge keys: `spec.containers[app].image`."""

    field: str
    edited: Any
    latest: Any


def merge(original: Object, edited: Object, latest: Object, schema: SchemaNode | None) -> tuple[Object, list[Conflict]]:
    merger = _Merger()
    return merger.merge(original, edited, latest, schema, ""), merger.conflicts


def is_equal(one: Any, other: Any) -> bool:
    """Compares JSON values. For Python, 1 equals True."""
    return orjson.dumps(one, option=orjson.OPT_SORT_KEYS) == orjson.dumps(other, option=orjson.OPT_SORT_KEYS)


def pair_items(
    merged: Any, edited: Any, schema: SchemaNode | None, in_merged: str = "", in_edited: str = ""
) -> Iterator[tuple[str, str]]:
    """Returns the paths of each list item in both objects, parents first. Items of other clients shift the indexes."""
    if schema is None:
        return
    if isinstance(merged, dict) and isinstance(edited, dict):
        for key in merged.keys() & edited.keys():
            yield from pair_items(
                merged[key], edited[key], schema.child(key), join_path(in_merged, key), join_path(in_edited, key)
            )
    elif (items := index_items(merged, schema)) and (own := index_items(edited, schema)):
        positions = {key: position for position, key in enumerate(own)}
        for position, key in enumerate(items):
            if key in own:
                paths = f"{in_merged}[{position}]", f"{in_edited}[{positions[key]}]"
                yield paths
                yield from pair_items(items[key], own[key], schema.items, *paths)


class _Merger:
    def __init__(self) -> None:
        self.conflicts: list[Conflict] = []

    def merge(self, original: Any, edited: Any, latest: Any, schema: SchemaNode | None, field: str) -> Any:
        if is_equal(original, edited) or is_equal(edited, latest):
            return latest
        is_atomic = schema is not None and "replace" in schema.patch_strategy
        if not is_atomic and all(isinstance(value, dict) for value in (original or {}, edited, latest)):
            return self._merge_maps(original or {}, edited, latest, schema, field)
        if is_equal(original, latest):
            return edited
        old, own, other = (index_items(value, schema) for value in (original or [], edited, latest))
        if schema is None or old is None or own is None or other is None or _is_order_contested(old, own, other):
            self.conflicts.append(Conflict(field, edited, latest))
            return edited
        keys = _order_keys(list(own), list(other))
        items = [
            self.merge(old.get(key), own.get(key), other.get(key), schema.items, f"{field}[{key}]") for key in keys
        ]
        return [item for item in items if item is not None]

    def _merge_maps(
        self, original: Object, edited: Object, latest: Object, schema: SchemaNode | None, field: str
    ) -> Object:
        merged = {}
        for key in latest | edited:
            child = schema.child(key) if schema else None
            value = self.merge(original.get(key), edited.get(key), latest.get(key), child, join_path(field, key))
            is_stored_null = key in latest and latest[key] is None and (key in edited or key not in original)
            if value is not None or is_stored_null:
                merged[key] = value
        return merged


def index_items(value: Any, schema: SchemaNode | None) -> dict[str, Object] | None:
    """Returns the items of a list by their merge keys, or None if the keys do not identify them.

    For example, the merge key of ports is their number, which TCP and UDP can share.
    """
    key = schema.patch_merge_key if schema else ""
    if not key or not isinstance(value, list) or not all(isinstance(item, dict) and key in item for item in value):
        return None
    items = {str(item[key]): item for item in value}
    return items if len(items) == len(value) else None


def _is_order_contested(original: Object, edited: Object, latest: Object) -> bool:
    """Returns whether another client has moved items, and the edit has another order. The order of `env` matters."""
    shared = original.keys() & edited.keys() & latest.keys()
    old, own, other = ([key for key in items if key in shared] for items in (original, edited, latest))
    return other not in (old, own)


def _order_keys(edited: list[str], latest: list[str]) -> list[str]:
    """Keeps the user's order. Other keys stay before those that they precede in `latest`, as in a strategic patch."""
    positions = {key: position for position, key in enumerate(latest)}
    others = [key for key in latest if key not in edited]
    ordered = []
    for key in edited:
        while others and positions[others[0]] < positions.get(key, 0):
            ordered.append(others.pop(0))
        ordered.append(key)
    return ordered + others


def join_path(field: str, key: str) -> str:
    return f"{field}.{key}" if field else key
