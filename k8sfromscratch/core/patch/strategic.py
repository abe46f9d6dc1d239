"""Applies a strategic merge patch: a merge patch that uses the schema to merge lists of maps by a key, such as the
name.

    live                                   patch                                       result
    containers:                            containers:                                 containers:
    - {name: web, image: nginx:1}          - {name: web, image: nginx:2}               - {name: web, image: nginx:2}
    - {name: log, image: fluent}           - {name: log, $patch: delete}               - {name: new, image: x}
                                           - {name: new, image: x}

Directives:

    $patch: replace             in a map: the rest of the patch replaces the map
                                in an item of a list: the other items of the patch replace the list
    $patch: delete              in a map: empties the map
                                in an item of a list with a merge key: removes the item with this key
    $deleteFromPrimitiveList/F  values to remove from the list F
    $setElementOrder/F          the order of the items in list F. For maps, each entry contains only the merge key.
    $retainKeys                 the only keys that the map keeps. A changed volume source thus replaces the former one.

The schema defines which lists are merged, and by which key. Lists that it does not describe are replaced.

Without $setElementOrder, the items of the patch define the order, so a new item can come before those of the live list.

Source: apimachinery/pkg/util/strategicpatch. Upstream orders the items of merged lists in the same way.
"""

from collections.abc import Hashable, Sequence
from typing import Any

import orjson

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.identity import find_first_positions, identify, subtract
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.common.records import record
from k8sfromscratch.core.patch.values import copy_value

Map = dict[str, Any]

_PATCH = "$patch"
_RETAIN_KEYS = "$retainKeys"
_DELETE_PRIMITIVES = "$deleteFromPrimitiveList/"
_ORDER = "$setElementOrder/"
_NO_KEY = object()
_REPEATS_MAX = 16
"""Limits the work for items of a patch that have the same merge key, in multiples of the size of both lists. Each of them
is merged into the whole result of the earlier ones.
"""


@record
class _Rule:
    """Defines how one field is patched.

    `key` is the merge key of a list. `schema` describes the map, or the items of the list.
    """

    schema: SchemaNode | None = None
    merges_list: bool = False
    replaces_map: bool = False
    key: str = ""


_UNKNOWN = _Rule()


def _find_rule(schema: SchemaNode | None, field: str) -> _Rule:
    node = schema.child(field) if schema is not None else None
    if node is None:
        return _UNKNOWN
    strategy = node.patch_strategy
    return _Rule(
        node.items if node.type == "array" else node, "merge" in strategy, "replace" in strategy, node.patch_merge_key
    )


def apply_strategic_patch(obj: Map, patch: Any, schema: SchemaNode | None) -> Map:
    """Returns a patched copy of the object. Raises BadRequest if the patch is malformed."""
    if not isinstance(patch, dict):
        raise BadRequest("error decoding patch: a strategic merge patch must be an object")
    return _merge_map(obj, patch, schema)


def _merge_map(original: Map, patch: Map, schema: SchemaNode | None) -> Map:
    directive = patch.get(_PATCH)
    if directive is not None:
        if directive == "replace":
            return _remove_directives({key: value for key, value in patch.items() if key != _PATCH})
        if directive == "delete":
            return {}
        raise BadRequest(f"unknown patch type found: {directive!r}")
    result = _retain_keys(original, patch)
    changes = {key: value for key, value in patch.items() if key not in (_PATCH, _RETAIN_KEYS)}
    ordered = _apply_orders(result, changes, schema)
    for key, value in changes.items():
        if key in ordered or key.startswith(_ORDER):
            continue
        if key.startswith(_DELETE_PRIMITIVES):
            _delete_primitives(result, key.removeprefix(_DELETE_PRIMITIVES), value)
        elif value is None:
            result.pop(key, None)
        elif key in result and isinstance(value, dict) and isinstance(result[key], dict):
            rule = _find_rule(schema, key)
            result[key] = (
                _remove_directives(value) if rule.replaces_map else _merge_map(result[key], value, rule.schema)
            )
        elif key in result and isinstance(value, list) and isinstance(result[key], list):
            result[key] = _merge_list(result[key], value, _find_rule(schema, key), key)
        else:
            result.pop(key, None)
            if not _is_deletion(value):
                result[key] = _remove_directives(value)
    return result


def _retain_keys(original: Map, patch: Map) -> Map:
    """Returns a copy of the map with only the keys that `$retainKeys` contains."""
    if _RETAIN_KEYS not in patch:
        return dict(original)
    keys = patch[_RETAIN_KEYS]
    if not isinstance(keys, list) or not all(isinstance(key, str) for key in keys):
        raise BadRequest("invalid patch format of retainKeys: a list of keys is needed")
    keys = set(keys)
    for key, value in patch.items():
        if (
            value is not None
            and key != _RETAIN_KEYS
            and not key.startswith((_DELETE_PRIMITIVES, _ORDER))
            and key not in keys
        ):
            raise BadRequest(f"invalid patch format of retainKeys: {key!r} is patched but not retained")
    return {key: value for key, value in original.items() if key in keys}


# Lists


def _merge_list(original: list[Any], patch: list[Any], rule: _Rule, field: str) -> list[Any]:
    if not rule.merges_list:
        return [_remove_directives(item) for item in patch if not _is_deletion(item)]
    if not original and not patch:
        return []
    if not _has_maps(field, original, patch):
        merged = _remove_duplicates([*original, *patch])
        return _sort_items(merged, patch, original, "")
    key = rule.key
    if not key:
        raise BadRequest(f"cannot merge lists without merge key for {field}")
    kept, patched = _apply_item_directives(original, patch, key)
    return _sort_items(_merge_items(kept, patched, rule, field), patched, kept, key)


def _merge_items(original: list[Any], patch: list[Any], rule: _Rule, field: str) -> list[Any]:
    """Merges each item of the patch into the first item with its key, or appends it."""
    merged, positions = list(original), _index_items(original, rule.key)
    visited: set[int] = set()
    repeated_bytes = allowed_bytes = 0
    for item in patch:
        index = positions.setdefault(_require_key(item, rule.key), len(merged))
        if index in visited:
            allowed_bytes = allowed_bytes or _REPEATS_MAX * (len(orjson.dumps(original)) + len(orjson.dumps(patch)))
            repeated_bytes += len(orjson.dumps(merged[index]))
            if repeated_bytes > allowed_bytes:
                raise BadRequest(f"too many items of {field} in the patch have the same {rule.key}: combine them")
        visited.add(index)
        if index == len(merged):
            merged.append(_remove_directives(item))
        else:
            merged[index] = _merge_map(merged[index], item, rule.schema)
    return merged


def _apply_item_directives(original: list[Any], patch: list[Any], key: str) -> tuple[list[Any], list[Any]]:
    """Applies the items that contain `$patch`. Returns the list to merge into, and the remaining items of the patch."""
    patched: list[Any] = []
    deleted: set[Hashable] = set()
    replace = False
    for item in patch:
        directive = item.get(_PATCH)
        if directive is None:
            patched.append(item)
        elif directive == "delete":
            deleted.add(_require_key(item, key))
        elif directive == "replace":
            replace = True
        else:
            raise BadRequest(f"unknown patch type found in a list: {directive!r}")
    kept = [item for item in original if _identify_item(item, key) not in deleted]
    return ([_remove_directives(item) for item in patched], []) if replace else (kept, patched)


def _apply_orders(result: Map, changes: Map, schema: SchemaNode | None) -> set[str]:
    """Merges and sorts each list that has a $setElementOrder. Returns the names of these fields."""
    done: set[str] = set()
    for directive, order in changes.items():
        if not directive.startswith(_ORDER):
            continue
        field = directive.removeprefix(_ORDER)
        original, patch = result.get(field), changes.get(field)
        for value in (original, patch, order):
            if value is not None and not isinstance(value, list):
                raise BadRequest(f"{directive} and {field} must be lists")
        if order is None or (original is None and patch is None):
            continue
        rule = _find_rule(schema, field)
        _check_order(patch or [], order, rule.key, field)
        if patch is None:
            merged = list(original or [])
        elif original is None:
            merged = [_remove_directives(item) for item in patch if not _is_deletion(item)]
        else:
            merged = _merge_list(original, patch, rule, field)
        primitives = changes.get(_DELETE_PRIMITIVES + field)
        if isinstance(primitives, list):
            merged = subtract(merged, primitives)
        result[field] = _sort_items(merged, order, original or [], rule.key)
        done.add(field)
    return done


def _check_order(patch: Sequence[Any], order: Sequence[Any], key: str, field: str) -> None:
    """Raises BadRequest unless the order contains all items that the patch sets, in the same sequence."""
    position = 0
    for item in patch:
        if isinstance(item, dict) and item.get(_PATCH) is not None:
            continue
        identity = _identify_item(item, key)
        while position < len(order) and (identity is _NO_KEY or _identify_item(order[position], key) != identity):
            position += 1
        if position == len(order):
            raise BadRequest(f"the order in patch list of {field} doesn't match {_ORDER} list: {list(order)}")
        position += 1


def _sort_items(merged: list[Any], order: Sequence[Any], server_order: Sequence[Any], key: str) -> list[Any]:
    """Sorts the items that `order` contains. Each other item stays before the first of them that it preceded in
    `server_order`.
    """
    wanted, stored = _index_items(order, key), _index_items(server_order, key)
    identities = [_identify_item(item, key) for item in merged]
    ordered = [index for index, identity in enumerate(identities) if identity in wanted]
    ordered.sort(key=lambda index: wanted[identities[index]])
    others = [index for index, identity in enumerate(identities) if identity not in wanted]
    others.sort(key=lambda index: stored.get(identities[index], len(server_order)))
    result: list[int] = []
    i = j = 0
    while i < len(others) and j < len(ordered):
        if 0 <= stored.get(identities[others[i]], -1) < stored.get(identities[ordered[j]], -1):
            result.append(others[i])
            i += 1
        else:
            result.append(ordered[j])
            j += 1
    return [merged[index] for index in result + others[i:] + ordered[j:]]


def _identify_item(item: Any, key: str) -> Hashable:
    """Returns what identifies an item: its merge key, or its value in a list without one. Otherwise returns _NO_KEY."""
    if not key:
        return identify(item)
    return identify(item[key]) if isinstance(item, dict) and key in item else _NO_KEY


def _require_key(item: Any, key: str) -> Hashable:
    identity = _identify_item(item, key)
    if identity is _NO_KEY:
        raise BadRequest(f"map: {item} does not contain declared merge key: {key}")
    return identity


def _index_items(items: Sequence[Any], key: str) -> dict[Hashable, int]:
    """Returns the position of the first item with each identity."""
    positions = find_first_positions(_identify_item(item, key) for item in items)
    positions.pop(_NO_KEY, None)
    return positions


def _has_maps(field: str, *lists: list[Any]) -> bool:
    kinds = {isinstance(item, dict) for items in lists for item in items}
    if len(kinds) > 1:
        raise BadRequest(f"list element types are not identical in {field}")
    if any(isinstance(item, list) for items in lists for item in items):
        raise BadRequest(f"lists of lists are not supported in {field}")
    return kinds == {True}


def _remove_duplicates(values: list[Any]) -> list[Any]:
    return [values[index] for index in _index_items(values, "").values()]


def _delete_primitives(result: Map, field: str, values: Any) -> None:
    if not isinstance(values, list):
        raise BadRequest(f"{_DELETE_PRIMITIVES}{field} must be a list")
    present = result.get(field)
    if isinstance(present, list):
        result[field] = subtract(present, values)


# Values that the patch sets without merging


def _is_deletion(value: Any) -> bool:
    return isinstance(value, dict) and value.get(_PATCH) == "delete"


def _remove_directives(value: Any) -> Any:
    """Returns a copy of a value without directives and nulls. They have no effect because the object has no such value
    yet.
    """
    if isinstance(value, dict):
        return {
            key: _remove_directives(item)
            for key, item in value.items()
            if item is not None
            and key not in (_PATCH, _RETAIN_KEYS)
            and not key.startswith((_DELETE_PRIMITIVES, _ORDER))
            and not _is_deletion(item)
        }
    if isinstance(value, list):
        return [
            _remove_directives(item)
            for item in value
            if not (isinstance(item, dict) and item.get(_PATCH) is not None and len(item) <= 1)
            and not _is_deletion(item)
        ]
    return copy_value(value)
