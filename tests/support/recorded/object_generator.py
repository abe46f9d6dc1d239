"""Generates objects that upstream's apiserver accepts, by adding one field to a seed.

    seed  ─►  one more field  ─►  server  ─►  422: change the fields that its causes name  ─►  server  ─►  …  ─►  valid

The schema gives a field its first value. If the server rejects the value, the generator takes the next one of a list, or
one that the message supports. It remembers the valid value of each field, so that later objects need few requests.
"""

import copy
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode

Path = tuple[str | int, ...]
Field = tuple[str, str]
"""The full name of a definition, and the name of its field."""
Send = Callable[[Object], tuple[int, Object]]
"""Sends an object to the server. Returns the status and the body of the answer."""

REQUESTS_MAX = 45
"""Limit for one object. A field that needs more has to be in a seed."""
_DEPTH_MAX = 8

_STRINGS = (
    "a", "b", "a.example.com", "a.example.com/b", "/a", "1", "10.0.0.1", "https://a.example.com/b", "10.0.0.0/24", "TCP", "Always",
    "*", "", "0 0 * * *", "UTC", "system:a", "v1", "apps/v1", "true", "50%", "RuntimeDefault", "object", "string", "Pod", "a=b", "a-b",
    "A", "Exists", "/dev/a", "LINUX", "iqn.2001-04.com.example:a", "metadata.name", "requests.cpu", "a@sha256:" + "0" * 64,
)  # fmt: skip
_NUMBERS = (1, 0, 2, 80, 5000, 100, 30000, 600, 1000, -1)
_KEYS = ("cpu", "memory", "storage", "a.example.com/b", "a.txt", "a")
_STEP = re.compile(r"\.?([^.\[\]]+)|\[([^\]]*)\]")
_ZEROS: Mapping[str, Any] = {"string": "", "integer": 0, "number": 0, "boolean": False, "array": [], "object": {}}


class ObjectGenerator:
    def __init__(self, root: SchemaNode, learned: dict[Field, Any], send: Send) -> None:
        """`learned` contains valid values of fields. The generator reads it and adds to it."""
        self._root, self._learned, self._send = root, learned, send

    def add_field(self, obj: Object, path: Path) -> tuple[Object, Object, Path] | str:
        """Adds the field to a copy of the object, and corrects the copy until the server accepts it.

        Returns the accepted object, the server's answer and the field's path, or the last error message if all attempts
        fail. A list gets a new item if the field does not fit into its first one.
        """
        found = ""
        for has_new_items in (False, True) if 0 in path else (False,):
            changed = copy.deepcopy(obj)
            target = self._insert(changed, path, has_new_items=has_new_items)
            answer = self._correct(changed, target)
            if isinstance(answer, str):
                found = answer
            elif value_at(answer, target) is None:
                found = "the server drops the field"
            else:
                self._learned[self._field(target)] = value_at(changed, target)
                return changed, answer, target
        return found

    def empty_field(self, obj: Object, path: Path) -> tuple[Object, Object] | None:
        """Returns the object with the field's zero value and the server's answer, or None if this is invalid."""
        node = self._node(path)
        if node is None or node.is_int_or_string or node.format in ("date-time", "quantity") or node.type not in _ZEROS:
            return None
        changed = copy.deepcopy(obj)
        parent = value_at(changed, path[:-1])
        if not isinstance(parent, dict) or parent.get(path[-1]) in (None, _ZEROS[node.type]):
            return None
        parent[path[-1]] = copy.deepcopy(_ZEROS[node.type])
        status, answer = self._send(changed)
        return (changed, answer) if status in (200, 201) else None

    def _insert(self, obj: Object, path: Path, *, has_new_items: bool) -> Path:
        """Adds the field with its parents. Returns its path, with the indices of new items."""
        at: Any = obj
        real: list[str | int] = []
        for index, step in enumerate(path):
            node = self._node(path[: index + 1])
            assert node is not None
            if isinstance(step, int):
                if has_new_items or not at:
                    at.append(create_value(node))
                    step = len(at) - 1
            elif index == len(path) - 1:
                known = self._learned.get(self._field(path))
                at[step] = at.get(step) or (create_value(node) if known is None else copy.deepcopy(known))
            elif at.get(step) is None:
                at[step] = [] if node.type == "array" else create_value(node)
            real.append(step)
            at = at[step]
        return tuple(real)

    def _correct(self, obj: Object, target: Path) -> Object | str:
        """Changes the object until the server accepts it. Returns the server's answer, or its last message."""
        status, answer = self._send(obj)
        requests, attempts = 1, dict[tuple[Path, str], int]()
        while status == 422 and requests < REQUESTS_MAX:
            for cause in (answer.get("details") or {}).get("causes") or ():
                place = self._place(obj, cause.get("field", ""))
                if place is None or not self._change(obj, place, cause, target, attempts):
                    continue
                status, answer = self._send(obj)
                requests += 1
                break
            else:
                break
        return answer if status in (200, 201) else f"{status} {answer.get('message', '')}"

    def _change(
        self,
        obj: Object,
        place: Path,
        cause: Mapping[str, str],
        target: Path,
        attempts: dict[tuple[Path, str], int],
    ) -> bool:
        """Changes the field of a cause. Returns whether there was something left to try."""
        parent, key, node = value_at(obj, place[:-1]), place[-1], self._node(place)
        if node is None or parent is None or (isinstance(key, int) and key >= len(parent)):
            return False
        if cause["reason"] == "FieldValueForbidden":
            if isinstance(key, int) or target[: len(place)] == place or place[: len(target)] == target:
                return False
            return parent.pop(key, None) is not None
        around = self._node(place[:-1])
        is_amount = around is not None and around.additional is not None and node.format == "quantity"
        options = _KEYS if is_amount else self._options(place, node, cause["message"])
        attempt = (place[:-1] if is_amount else place), cause["reason"]
        attempts[attempt] = attempts.get(attempt, -1) + 1
        if attempts[attempt] >= len(options):
            return False
        option = copy.deepcopy(options[attempts[attempt]])
        if is_amount:
            parent[option] = parent.pop(key, None) or "1"
        else:
            parent[key] = option
        return True

    def _options(self, place: Path, node: SchemaNode, message: str) -> Sequence[Any]:
        supported = re.search(r"(?:supported|valid) values: (.*)", message)
        if supported and (names := re.findall(r'"([^"]*)"', supported[1])):
            return [names] if node.type == "array" else names
        known = self._learned.get(self._field(place))
        options = scalars_of(node) or [create_value(node)]
        return options if known is None else [known, *options]

    def _place(self, obj: Object, field: str) -> Path | None:
        """Returns the path of a cause's field, or None if the schema does not contain it.

        Upstream writes some names with other letter cases.
        """
        steps: list[str | int] = []
        for match in _STEP.finditer(field):
            name = match[1] if match[1] is not None else match[2]
            node = self._node(tuple(steps))
            if node is None:
                return None
            if node.is_struct:
                name = next((known for known in node.properties if known.lower() == name.lower()), "")
                if not name:
                    return None
            if node.type == "array" and not name.isdecimal():
                return None
            steps.append(int(name) if node.type == "array" else name)
            if value_at(obj, tuple(steps[:-1])) is None:
                parent = value_at(obj, tuple(steps[:-2]))
                if not isinstance(parent, dict):
                    return None
                parent[str(steps[-2])] = [] if node.type == "array" else {}
        return tuple(steps) or None

    def _node(self, path: Path) -> SchemaNode | None:
        node: SchemaNode | None = self._root
        for step in path:
            node = None if node is None else node.child(step)
        return node

    def _field(self, path: Path) -> Field:
        parent = self._node(path[:-1])
        return ("" if parent is None else parent.ref, str(path[-1]))


def fields_below(root: SchemaNode) -> Iterator[tuple[Path, Field]]:
    """Yields each field of the schema once, with its shortest path."""
    waiting: list[tuple[Path, SchemaNode]] = [((), root)]
    entered = set()
    for path, node in waiting:
        if node.is_struct and node.ref not in entered:
            entered.add(node.ref)
            for name, child in node.properties.items():
                yield (*path, name), (node.ref, name)
                waiting.append(((*path, name), child))
        elif node.items is not None:
            waiting.append(((*path, 0), node.items))
        elif node.additional is not None:
            waiting.append(((*path, "a"), node.additional))


def fields_in(node: SchemaNode | None, value: Any) -> Iterator[Field]:
    """Yields the fields that a value has."""
    if node is None or value is None:
        return
    if node.items is not None:
        for item in value:
            yield from fields_in(node.items, item)
    elif isinstance(value, dict):
        for name, child in value.items():
            if node.is_struct and name in node.properties:
                yield node.ref, name
            yield from fields_in(node.child(name), child)


def scalars_of(node: SchemaNode) -> Sequence[Any]:
    """Returns values for a field, with the simplest one first. Returns none if the field contains other fields."""
    if node.is_int_or_string:
        return (80, "a", "50%")
    match node.type, node.format:
        case "boolean", _:
            return (True, False)
        case (("integer" | "number"), _):
            return _NUMBERS
        case "string", "date-time":
            return ("2020-01-02T03:04:05.000006Z" if node.go_type == "MicroTime" else "2020-01-02T03:04:05Z",)
        case "string", "byte":
            return ("YQ==",)
        case "string", "quantity":
            return ("1", "1Gi")
        case "string", _:
            return _STRINGS
    return ()


def create_value(node: SchemaNode, depth: int = 0) -> Any:
    """Returns a small value: only required fields, one item, one entry."""
    if scalars := scalars_of(node):
        return scalars[0]
    if node.is_struct:
        names = node.raw.get("required", ()) if depth < _DEPTH_MAX else ()
        return {name: create_value(node.properties[name], depth + 1) for name in names if name in node.properties}
    if node.items is not None:
        return [create_value(node.items, depth + 1)]
    if node.additional is not None:
        return {"cpu" if node.additional.format == "quantity" else "a": create_value(node.additional, depth + 1)}
    return {"a": "b"}


def value_at(value: Any, path: Path) -> Any:
    """Returns the value at a path, or None."""
    for step in path:
        if isinstance(value, dict):
            value = value.get(step)
        elif isinstance(value, list) and isinstance(step, int) and step < len(value):
            value = value[step]
        else:
            return None
    return value
