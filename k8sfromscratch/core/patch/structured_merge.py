"""Splits, compares, merges and prunes objects for server-side apply.

The schema defines which values are one field and which consist of several fields:

    scalar                                        one field
    struct, map                                   one field for each key
    map with x-kubernetes-map-type: atomic        one field
    list of type map                              one field for each item, identified by x-kubernetes-list-map-keys
    list of type set                              one field for each value
    any other list                                one field

Without a schema, each key of a map is a field, and a list is one field. Stored lists can contain several items with the
same key, such as two variables of a container. These items together are one field.

Source: structured-merge-diff's typed (merge, compare, remove).
"""

from collections import deque
from typing import Any

from k8sfromscratch.api.identity import subtract
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.common.result_cache import ResultCache
from k8sfromscratch.core.patch.field_tree import LEAF, SELF, Tree, field_element, key_element, value_element
from k8sfromscratch.core.patch.values import copy_value

_UNCACHED_SIZE_MAX = 3
"""Up to this number of keys, building the tree of a map is faster than finding it in the cache."""


def build_field_tree(value: Any, schema: SchemaNode | None) -> Tree:
    """Returns all fields of a value. The manager that applies the value owns them.

    Maps and structs are represented by their contents only. Items of lists are also fields themselves.
    """
    if isinstance(value, dict) and value and not _is_atomic(schema):
        return {field_element(key): build_field_tree(child, _get_child(schema, key)) for key, child in value.items()}
    if isinstance(value, list) and value:
        kind = _list_type(schema, value)
        if kind == "map" and schema is not None:
            items = _group_items(value, schema).items()
            return {element: {SELF: LEAF, **build_field_tree(item, schema.items)} for element, item in items}
        if kind == "set":
            return {value_element(item): LEAF for item in value}
    return LEAF


def compare(old: Any, new: Any, schema: SchemaNode | None) -> tuple[Tree | None, Tree | None]:
    """Returns (added or changed fields, removed fields). Each part is None if it contains no field."""
    # Python's `==` is fast but treats True as 1. Here it is correct because the schema has checked the types of both
    # sides.
    if old == new:
        return None, None
    changed: Tree = {}
    removed: Tree = {}
    if isinstance(old, dict) and isinstance(new, dict) and not _is_atomic(schema):
        for key, value in new.items():
            if key not in old:
                changed[field_element(key)] = _find_full_tree(value, _get_child(schema, key))
            elif old[key] != value:
                _compare_into(changed, removed, field_element(key), old[key], value, _get_child(schema, key))
        for key, value in old.items():
            if key not in new:
                removed[field_element(key)] = _find_full_tree(value, _get_child(schema, key))
        return changed or None, removed or None
    parts = _split_lists(old, new, schema)
    if parts is None:
        return LEAF, None
    before, after, items = parts
    for element, value in after.items():
        if element in before:
            _compare_into(changed, removed, element, before[element], value, items)
        else:
            changed[element] = _build_full_tree(value, items)
    for element, value in before.items():
        if element not in after:
            removed[element] = _build_full_tree(value, items)
    return changed or None, removed or None


def _compare_into(changed: Tree, removed: Tree, element: str, old: Any, new: Any, schema: SchemaNode | None) -> None:
    inner_changed, inner_removed = compare(old, new, schema)
    if inner_changed is not None:
        changed[element] = inner_changed
    if inner_removed is not None:
        removed[element] = inner_removed


def merge(live: Any, applied: Any, schema: SchemaNode | None) -> Any:
    """Returns the live value with all fields of the applied value."""
    if isinstance(live, dict) and isinstance(applied, dict) and not _is_atomic(schema):
        result = dict(live)
        for key, value in applied.items():
            result[key] = merge(live[key], value, _get_child(schema, key)) if key in live else copy_value(value)
        return result
    if isinstance(live, list) and isinstance(applied, list) and schema is not None:
        kind = _list_type(schema, live, applied)
        if kind == "map":
            return _merge_items(live, applied, schema)
        if kind == "set":
            return [*live, *subtract(applied, live)]
    return copy_value(applied)


def prune(value: Any, last: Tree, kept: Tree, schema: SchemaNode | None, *, top: bool = True) -> Any:
    """Removes the fields of `last`, except those in `kept`. Keeps the object's type and its top-level maps.

    `last` contains the fields that a manager has applied before. `kept` contains all fields that it and the others own
    now.
    """
    if isinstance(value, dict):
        result = dict(value)
        for element, child in last.items():
            key = element[2:]
            if not element.startswith("f:") or key not in result:
                continue
            if element in kept or (top and (child or isinstance(result[key], dict) or key in ("apiVersion", "kind"))):
                result[key] = prune(
                    result[key],
                    child,
                    kept.get(element, {SELF: LEAF} if top else LEAF),
                    _get_child(schema, key),
                    top=False,
                )
            else:
                del result[key]
        return result
    if isinstance(value, list) and schema is not None:
        kind = _list_type(schema, value)
        if kind == "map":
            return [
                (
                    prune(item, last[element], kept[element], schema.items, top=False)
                    if element in last and element in kept
                    else item
                )
                for item in value
                if (element := key_element(item, schema)) not in last or element in kept
            ]
        if kind == "set":
            return [item for item in value if (element := value_element(item)) not in last or element in kept]
    return value


# Fields of a value


def _is_atomic(schema: SchemaNode | None) -> bool:
    return schema is not None and schema.map_type == "atomic"


def _get_child(schema: SchemaNode | None, key: str) -> SchemaNode | None:
    return schema.child(key) if schema is not None else None


def _list_type(schema: SchemaNode | None, *lists: list[Any]) -> str:
    """Returns `map`, `set` or `atomic`.

    Lists are atomic if their items do not match the schema: if all keys are missing, or if a set has equal items.
    """
    kind = schema.list_type if schema is not None else ""
    if kind == "map" and schema is not None:
        keys = schema.list_map_keys
        has_keys = all(isinstance(item, dict) and not item.keys().isdisjoint(keys) for items in lists for item in items)
        return "map" if has_keys else "atomic"
    if kind == "set":
        return "atomic" if any(len({value_element(item) for item in items}) != len(items) for items in lists) else "set"
    return "atomic"


def _group_items(items: list[Any], schema: SchemaNode) -> dict[str, Any]:
    """Returns the items of a list of maps by their elements. Items with the same key are a list."""
    groups: dict[str, list[Any]] = {}
    for item in items:
        groups.setdefault(key_element(item, schema), []).append(item)
    return {element: group[0] if len(group) == 1 else group for element, group in groups.items()}


def _split_lists(
    old: Any, new: Any, schema: SchemaNode | None
) -> tuple[dict[str, Any], dict[str, Any], SchemaNode | None] | None:
    """Returns the elements of two lists and the schema of their items, or None if the lists are one field."""
    if isinstance(old, list) and isinstance(new, list) and schema is not None:
        kind = _list_type(schema, old, new)
        if kind == "map":
            return _group_items(old, schema), _group_items(new, schema), schema.items
        if kind == "set":
            before, after = ({value_element(item): item for item in items} for items in (old, new))
            # The order of a set does not matter, because the caller compares only the elements.
            return before, after, None
    return None


def _build_full_tree(value: Any, schema: SchemaNode | None) -> Tree:
    """Returns all fields of an added or removed value. Maps and lists are also fields themselves."""
    if isinstance(value, dict) and value and not _is_atomic(schema):
        tree: Tree = {SELF: LEAF}
        for key, child in value.items():
            # Most values are scalars. They need no schema.
            tree["f:" + key] = (
                _build_full_tree(child, _get_child(schema, key)) if isinstance(child, dict | list) else LEAF
            )
        return tree
    if isinstance(value, list) and value and schema is not None:
        kind = _list_type(schema, value)
        if kind == "map":
            return {
                SELF: LEAF,
                **{
                    element: _build_full_tree(item, schema.items)
                    for element, item in _group_items(value, schema).items()
                },
            }
        if kind == "set":
            return {SELF: LEAF, **{value_element(item): LEAF for item in value}}
    return LEAF


_cached_full_tree: ResultCache[Tree] = ResultCache(_build_full_tree)


def _find_full_tree(value: Any, schema: SchemaNode | None) -> Tree:
    """Returns the result of `_build_full_tree` from a cache if that saves time.

    Small values are not cached, and neither is metadata, because it differs in each object.
    """
    if (
        isinstance(value, dict)
        and len(value) > _UNCACHED_SIZE_MAX
        and schema is not None
        and schema.go_type != "ObjectMeta"
    ):
        return _cached_full_tree(value, schema)
    return _build_full_tree(value, schema)


def _merge_items(live: list[Any], applied: list[Any], schema: SchemaNode) -> list[Any]:
    """Merges two lists by key. The applied items get the order of `applied`, and the others keep their order.

        live A x B y, applied C B A  ─►  x C B y A

    Live items that are not applied stay before the next applied item that follows them in `live`.
    """
    present = _group_items(live, schema)
    wanted = {key_element(item, schema): item for item in applied}
    waiting = ((key_element(item, schema), item) for item in live)
    shared = deque(element for element in wanted if element in present)
    result: list[Any] = []
    has_reached = False
    for element, item in wanted.items():
        if not has_reached:
            for other, kept in waiting:
                if other not in wanted:
                    result.append(kept)
                elif shared and other == shared[0]:
                    break
        has_reached = element not in present
        if element in present:
            shared.popleft()
        result.append(merge(present.get(element), item, schema.items))
    return result + [kept for other, kept in waiting if other not in wanted]
