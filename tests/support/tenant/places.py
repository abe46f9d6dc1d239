"""Finds each list, map and string of a schema, and makes it large in several shapes, valid and invalid ones."""

import copy
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import orjson

from k8sfromscratch.api.encoding import protobuf_encode
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode
from tests.support.recorded.object_generator import Field, Path, create_value, fields_below, value_at
from tests.support.tenant.cases import JSON, JSON_PATCH, PROTOBUF

_SHAPES = {
    "list": ("distinct", "equal", "invalid", "together"),
    "map": ("distinct", "invalid", "repeated key", "long key"),
    "string": ("a", "a./$("),
}
_LONG_ITEM = "long item"
"""The further shape of a list or a map that contains strings."""
_KEY, _SAME_KEY = "-twin-1", "-twin-2"
"""A dict cannot have a key twice, so `encode` replaces the second of these endings by the first."""
_FIXED = {("apiVersion",), ("kind",), ("metadata", "name"), ("metadata", "namespace")}


class Place(NamedTuple):
    """One field of the schema `root` in one shape. `base` is a small object, in which the field is at `path`."""

    root: SchemaNode
    field: Field
    path: Path
    shape: str
    base: Object

    def __str__(self) -> str:
        return f"{'.'.join(map(str, self.path))} ({self.shape})"


def list_places(root: SchemaNode, objs: Iterable[Object]) -> Iterator[Place]:
    """Yields the places of a schema. The base is the smallest of the valid `objs` that has the field, or the smallest."""
    ordered, examples = sorted(objs, key=lambda obj: len(orjson.dumps(obj))), dict[Field, tuple[Object, Path]]()
    for obj in ordered:
        for path, field, _ in _walk(root, obj, ()):
            examples.setdefault(field, (obj, path))
    for shortest, field in fields_below(root):
        base, path = examples.get(field) or (ordered[0], shortest)
        for shape in () if path in _FIXED else _list_shapes(_find_node(root, path)):
            yield Place(root, field, path, shape, base)


def choose_encoding(place: Place, wanted: str) -> str:
    """Returns the wanted content type, or JSON instead of protobuf, which has no invalid times and no invalid base64."""
    node = _find_node(place.root, place.path)
    grown = (_find_item(node) or node) if place.shape == _LONG_ITEM else node
    return JSON if wanted == PROTOBUF and grown.format in ("date-time", "byte") else wanted


def encode(place: Place, obj: Object, content_type: str) -> bytes:
    """Returns the body that creates the object, or that changes the place to the value in the object."""
    if content_type == JSON_PATCH:
        body = orjson.dumps([{"op": "add", "path": f"/{place.path[0]}", "value": obj[str(place.path[0])]}])
    else:
        body = protobuf_encode.encode(obj) if content_type == PROTOBUF else orjson.dumps(obj)
    return body.replace(_SAME_KEY.encode(), _KEY.encode())


def grow(place: Place, size_bytes: int, *, is_changed: bool = False) -> Object:
    """Returns the base with a large place. A changed one has half of the same items, in the opposite order."""
    root, obj = place.root, copy.deepcopy(place.base)
    paths = [place.path]
    if place.shape == "together":
        # Items of one list often refer to those of another one. Lists in a grown list would multiply the size.
        for path, _, node in _walk(root, obj, ()):
            if node.items is not None and not any(_overlap(path, other) for other in paths):
                paths.append(path)
    for path in paths:
        parent: Any = obj
        for depth, step in enumerate(path[:-1], 1):
            if not value_at(parent, (step,)):
                parent[step] = create_value(_find_node(root, path[:depth]))
            parent = parent[step]
        node = _find_node(root, path)
        example = parent.get(path[-1]) or create_value(node)
        parent[path[-1]] = _grow_value(node, example, place.shape, size_bytes // len(paths), is_changed)
    return obj


def _walk(node: SchemaNode | None, value: Any, path: Path) -> Iterator[tuple[Path, Field, SchemaNode]]:
    """Yields the fields that a value has."""
    if node is None or not isinstance(value, dict | list):
        return
    for step, child in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(step, str) and step in node.properties:
            yield (*path, step), (node.ref, step), node.properties[step]
        yield from _walk(node.child(step), child, (*path, step))


def _find_node(node: SchemaNode, path: Path) -> SchemaNode:
    child = node.child(path[0])
    assert child is not None
    return _find_node(child, path[1:]) if path[1:] else child


def _classify(node: SchemaNode) -> str:
    if node.items is not None:
        return "list"
    if node.additional is not None or node.is_free_form:
        return "map"
    return "string" if node.type == "string" or node.is_int_or_string else ""


def _find_item(node: SchemaNode) -> SchemaNode | None:
    """Returns the schema of a list's items or of a map's values."""
    return node.items or node.additional


def _list_shapes(node: SchemaNode) -> tuple[str, ...]:
    shapes, item = _SHAPES.get(_classify(node), ()), _find_item(node)
    return (*shapes, _LONG_ITEM) if item is not None and _classify(item) == "string" else shapes


def _overlap(path: Path, other: Path) -> bool:
    return path[: len(other)] == other[: len(path)]


def _grow_value(node: SchemaNode, example: Any, shape: str, size_bytes: int, is_changed: bool) -> Any:
    if _classify(node) == "string":
        text = shape if node.format != "quantity" or shape != "a" else "1"
        return text * (size_bytes // len(text) + 4 * is_changed)
    key, item = next(iter(example.items())) if isinstance(example, dict) else ("", example[0])
    if shape == "long key":
        return {"a" * (size_bytes + is_changed): item}
    if shape == _LONG_ITEM and (inner := _find_item(node)) is not None:
        item = _grow_value(inner, item, "a", size_bytes, is_changed)
        return {key: item} if isinstance(example, dict) else [item]
    if shape == "invalid":
        key, item = "!", item if isinstance(example, dict) else {} if isinstance(item, dict) else _vary(item, 0, "!")
    count = max(size_bytes // (len(key) + len(orjson.dumps(_vary(item, 10**5, "-"))) + 10), 1)
    # Each size has its own names, so that it finds no results of another size in caches.
    numbers = range(count * 3 // 2, count // 2, -1) if is_changed else range(count)
    mark = f"-{size_bytes % 97}-"
    if isinstance(example, dict):
        twins = (_KEY, _SAME_KEY) if shape == "repeated key" else ()
        return {f"{key}{mark}{number}": item for number in (*numbers, *twins)}
    return [item if shape in ("equal", "invalid") else _vary(item, number, mark) for number in numbers]


def _vary(item: Any, number: int, mark: str) -> Any:
    """Returns an item with other names and numbers. Constants and nested values remain."""
    if isinstance(item, dict):
        return {name: value if isinstance(value, dict) else _vary(value, number, mark) for name, value in item.items()}
    if isinstance(item, str) and item.startswith("10.0."):
        return f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}{'/32' if '/' in item else ''}"
    if isinstance(item, str) and (item[:1].islower() or item[:1] == "/"):
        return f"{item}{mark}{number}"
    return number % 65535 + 1 if type(item) is int else item
