"""Sets of fields in the format of metadata.managedFields (FieldsV1). A set is a tree of path elements.

    {"f:spec": {"f:replicas": {}, "f:containers": {"k:{\"name\":\"web\"}": {".": {}, "f:image": {}}}}}

    f:NAME         a field, or a key of a map
    k:{…}          an item of a list of maps, identified by the values of its keys
    v:…            an item of a set
    {}             the field is in the set
    {".": {}, …}   the field and some fields below it are in the set. Without ".", only the fields below it are.

Each operation on sets is a recursion over two dicts. The functions never change a tree.

Source: structured-merge-diff's fieldpath.
"""

from collections.abc import Iterator
from typing import Any

import orjson

from k8sfromscratch.api.encoding.json_body import DEPTH_MAX, PATH_CHARS_MAX
from k8sfromscratch.api.schema.node import SchemaNode

Tree = dict[str, Any]

SELF = "."
LEAF: Tree = {}


def field_element(name: str) -> str:
    return f"f:{name}"


def key_element(item: dict[str, Any], schema: SchemaNode) -> str:
    """Returns the element of an item in a list of maps. `schema` is that of the list. Absent keys have their default."""
    values = {key: item[key] if key in item else _find_default(schema, key) for key in schema.list_map_keys}
    present = {key: value for key, value in values.items() if value is not None}
    return "k:" + orjson.dumps(present, option=orjson.OPT_SORT_KEYS).decode()


def _find_default(schema: SchemaNode, key: str) -> Any:
    """The schemas of built-in kinds contain no defaults. Their only key with a default is `protocol`."""
    node = schema.items.child(key) if schema.items is not None else None
    default = None if node is None else node.raw.get("default")
    return "TCP" if default is None and key == "protocol" else default


def value_element(value: Any) -> str:
    return "v:" + orjson.dumps(value).decode()


def has_self(tree: Tree) -> bool:
    return not tree or SELF in tree


def union(*trees: Tree) -> Tree:
    """Returns the fields that are in any of the trees."""
    result: Tree = {}
    shared: dict[str, list[Tree]] = {}
    for tree in trees:
        for element in tree if result else ():
            if element in result and element != SELF:
                shared.setdefault(element, [result[element]]).append(tree[element])
        result.update(tree)
    for element, children in shared.items():
        result[element] = union(*children)
    return result if all(trees) else with_self(result)


def with_self(tree: Tree) -> Tree:
    return tree if has_self(tree) else {SELF: LEAF, **tree}


def difference(a: Tree, b: Tree) -> Tree | None:
    """Returns the fields that are in `a` but not in `b`, or None if no field is left."""
    has_self_left = has_self(a) and not has_self(b)
    children: Tree = {}
    for element, child in a.items():
        if element == SELF:
            continue
        left = difference(child, b[element]) if element in b else child
        if left is not None:
            children[element] = left
    return _build_tree(has_self_left, children)


def intersection(a: Tree, b: Tree) -> Tree | None:
    """Returns the fields that are in both trees, or None if they have no common field."""
    children: Tree = {}
    for element, child in a.items():
        if element != SELF and element in b:
            common = intersection(child, b[element])
            if common is not None:
                children[element] = common
    return _build_tree(has_self(a) and has_self(b), children)


def list_paths(tree: Tree, prefix: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yields each field of the set as a tuple of elements."""
    if prefix and has_self(tree):
        yield prefix
    for element, child in tree.items():
        if element != SELF:
            yield from list_paths(child, (*prefix, element))


def format_path(path: tuple[str, ...]) -> str:
    """Formats a path for the messages of conflicts: `.spec.containers[name="web"].image`."""
    parts = []
    for element in path:
        kind, _, rest = element[:PATH_CHARS_MAX].partition(":")
        if len(element) > PATH_CHARS_MAX:
            parts.append(f".{rest}…")
        elif kind == "f":
            parts.append(f".{rest}")
        elif kind == "k":
            pairs = ",".join(f"{key}={orjson.dumps(value).decode()}" for key, value in orjson.loads(rest).items())
            parts.append(f"[{pairs}]")
        else:
            parts.append(f"[{rest}]" if kind == "i" else f"[={rest}]")
    return "".join(parts)


def is_tree(value: Any, depth: int = 0) -> bool:
    """Returns whether a client's fieldsV1 has the format of a field tree."""
    if not isinstance(value, dict) or depth > DEPTH_MAX:
        return False
    return all(
        (element == SELF and not child) or (element[:2] in ("f:", "k:", "v:", "i:") and is_tree(child, depth + 1))
        for element, child in value.items()
    )


def _build_tree(is_member: bool, children: Tree) -> Tree | None:
    if not children:
        return LEAF if is_member else None
    return {SELF: LEAF, **children} if is_member else children
