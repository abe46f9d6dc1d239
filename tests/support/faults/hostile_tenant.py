"""Generates the API requests of a hostile tenant: each list, map and string that the role `edit` can write, made large.

    schema ─► place ─► a valid object with this place ─► grown to a size ─► created ─► changed ─► listed ─► deleted

The valid objects are those that upstream has accepted (`tests.support.recorded.generated`). A place grows in several
shapes, valid and invalid ones. The cases take turns in the encoding of the creation, the verb of the change, and the
format of the list, so that each pair of them occurs. The caller measures each request, and compares two sizes.
"""

import copy
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

import orjson

from k8sfromscratch.api.encoding import protobuf_encode
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.decode import check, field_schema
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.core.apiserver.authz.types import UserInfo
from tests.support.recorded.generated import NAMESPACE, all_objects, load_objects, load_seeds, path_of, resource_of
from tests.support.recorded.object_generator import Field, Path, create_value, fields_below, value_at

TENANT = UserInfo("tenant", ("system:authenticated",))
GROWTH_MAX = 6
"""How much more a request may cost if it is four times as large."""

_JSON, _YAML, _PROTOBUF = "application/json", "application/yaml", "application/vnd.kubernetes.protobuf"
_MERGE, _JSON_PATCH = "application/merge-patch+json", "application/json-patch+json"
ENCODINGS = (_JSON, _YAML, _PROTOBUF)
FORMATS = (_JSON, _YAML, _PROTOBUF, f"{_JSON};as=Table;v=v1;g=meta.k8s.io")
CHANGES = (_JSON, _MERGE, _JSON_PATCH, "application/strategic-merge-patch+json", "application/apply-patch+yaml")
"""The content types of an update and of the patches. The three lengths have no common divisor."""
_SHAPES = {
    "list": ("distinct", "equal", "invalid", "together"),
    "map": ("distinct", "invalid"),
    "string": ("a", "a./$("),
}
_ROLES = ("system:aggregate-to-edit", "system:aggregate-to-view")
_FIXED = {("apiVersion",), ("kind",), ("metadata", "name"), ("metadata", "namespace")}


class Answer(NamedTuple):
    """The response to a request, and the cost that the caller has measured."""

    status: int
    body: bytes
    cost: float = 0.0


Send = Callable[[str, str, Mapping[str, str], bytes, bool], Answer]
"""Sends (method, path, headers, body, whether the administrator sends it instead of TENANT), with a `fieldManager`."""


class Case(NamedTuple):
    """One place of a kind in one shape. `base` is a small object that has the place at `path`."""

    kind: str
    field: Field
    path: Path
    shape: str
    base: Object
    encoding: str
    change: str
    format: str

    def __str__(self) -> str:
        return f"{self.kind} {'.'.join(map(str, self.path))} ({self.shape})"


def prepare(send: Send) -> list[str]:
    """Lets TENANT edit a namespace with Pod Security `baseline` and a quota. Returns the kinds that it can create."""

    def write(method: str, path: str, obj: Object) -> None:
        answer = send(method, path, {"content-type": _MERGE if method == "PATCH" else _JSON}, orjson.dumps(obj), True)
        assert answer.status < 300, answer.body

    for kind, obj in all_objects(load_seeds().prepared):
        write("POST", path_of(kind), obj)
    labels = {"pod-security.kubernetes.io/enforce": "baseline", "pod-security.kubernetes.io/warn": "restricted"}
    write("PATCH", path_of("Namespace", NAMESPACE), {"metadata": {"labels": labels}})
    hard = dict.fromkeys(("pods", "services", "persistentvolumeclaims"), "1G")
    write("POST", path_of("ResourceQuota"), {"metadata": {"name": "q"}, "spec": {"hard": hard}})
    write(
        "PATCH", path_of("ResourceQuota", "q", "status"), {"status": {"hard": hard, "used": dict.fromkeys(hard, "0")}}
    )
    for role in _ROLES:
        subjects, reference = [{"kind": "User", "name": TENANT.name}], {"kind": "ClusterRole", "name": role}
        write("POST", path_of("RoleBinding"), {"metadata": {"name": role}, "subjects": subjects, "roleRef": reference})
    rules = orjson.loads(send("GET", path_of("ClusterRole", _ROLES[0]), {}, b"", True).body)["rules"]
    created = {plural for rule in rules if "create" in rule["verbs"] for plural in rule["resources"]}
    return [kind for kind in load_seeds().seeds if resource_of(kind).plural in created]


def generate_cases(kinds: list[str]) -> Iterator[Case]:
    """Yields the cases of the kinds, always in the same order."""
    recorded = [item for item in load_objects() if not item.subresource]
    numbers = Counter[str]()
    for kind in kinds:
        root = field_schema(resource_of(kind))
        objs = [check(resource_of(kind), item.sent)[0] for item in recorded if item.kind == kind]
        examples: dict[Field, tuple[Object, Path]] = {}
        objs.sort(key=lambda obj: len(orjson.dumps(obj)))
        for obj in objs:
            for path, field, _ in _walk(root, obj, ()):
                examples.setdefault(field, (obj, path))
        for shortest, field in fields_below(root):
            base, path = examples.get(field) or (objs[0], shortest)
            node = _find_node(root, path)
            for shape in () if path in _FIXED else _SHAPES.get(_classify(node), ()):
                encoding, change, form = (
                    options[numbers[shape] % len(options)] for options in (ENCODINGS, CHANGES, FORMATS)
                )
                # Protobuf has no invalid times and no invalid base64.
                encoding = _JSON if encoding == _PROTOBUF and node.format in ("date-time", "byte") else encoding
                yield Case(kind, field, path, shape, base, encoding, change, form)
                numbers[shape] += 1


def play(case: Case, size_bytes: int, send: Send) -> dict[str, Answer]:
    """Sends the requests of a case, in which the place has about this size. Returns the answers by their steps."""
    collection, path = path_of(case.kind), path_of(case.kind, case.base["metadata"]["name"])
    first, second = _grow(case, size_bytes, is_changed=False), _grow(case, size_bytes, is_changed=True)
    body = protobuf_encode.encode(first) if case.encoding == _PROTOBUF else orjson.dumps(first)
    answers = {"create": send("POST", collection, {"content-type": case.encoding}, body, False)}
    created = answers["create"]
    if created.status != 201:
        created = send("POST", collection, {"content-type": _JSON}, orjson.dumps(case.base), True)
    if created.status != 201:
        assert b"PodSecurity" in created.body, f"{case}: {created.body!r}"
        return answers
    change: Any = second
    if case.change == _JSON:
        second["metadata"]["resourceVersion"] = orjson.loads(created.body)["metadata"]["resourceVersion"]
    elif case.change == _JSON_PATCH:
        change = [{"op": "add", "path": f"/{case.path[0]}", "value": second[str(case.path[0])]}]
    method = "PUT" if case.change == _JSON else "PATCH"
    answers["change"] = send(method, path, {"content-type": case.change}, orjson.dumps(change), False)
    answers["list"] = send("GET", collection, {"accept": case.format}, b"", False)
    answers["delete"] = send("DELETE", path, {}, b'{"gracePeriodSeconds":0,"propagationPolicy":"Background"}', False)
    send("PATCH", path, {"content-type": _MERGE}, b'{"metadata":{"finalizers":null}}', True)
    assert send("GET", path, {}, b"", True).status == 404, f"{case}: the object remains"
    return answers


def find_faults(small: Mapping[str, Answer], large: Mapping[str, Answer], cost_min: float = 0.0) -> dict[str, str]:
    """Compares the answers for two sizes, n and 4n. Returns the faults by their steps.

    Costs below `cost_min` are too small to compare. So are those of requests that only one size lets succeed.
    """
    faults = {step: f"status {one.status}" for step, one in (*small.items(), *large.items()) if one.status >= 500}
    for (step, before), after in zip(small.items(), large.values(), strict=False):
        if before.status != after.status:
            break
        if after.cost > max(cost_min, GROWTH_MAX * before.cost):
            faults[step] = f"the cost grows from {before.cost:.4g} to {after.cost:.4g} (status {after.status})"
    return faults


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


def _grow(case: Case, size_bytes: int, *, is_changed: bool) -> Object:
    """Returns the base with a large place. A changed one has half of the same items, in the opposite order."""
    root, obj = field_schema(resource_of(case.kind)), copy.deepcopy(case.base)
    paths = [case.path]
    if case.shape == "together":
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
        parent[path[-1]] = _grow_value(node, example, case, size_bytes // len(paths), is_changed)
    return obj


def _overlap(path: Path, other: Path) -> bool:
    return path[: len(other)] == other[: len(path)]


def _grow_value(node: SchemaNode, example: Any, case: Case, size_bytes: int, is_changed: bool) -> Any:
    if _classify(node) == "string":
        text = case.shape if node.format != "quantity" or case.shape != "a" else "1"
        return text * (size_bytes // len(text) + 4 * is_changed)
    key, item = next(iter(example.items())) if isinstance(example, dict) else ("", example[0])
    if case.shape == "invalid":
        key, item = "!", item if isinstance(example, dict) else {} if isinstance(item, dict) else _vary(item, 0, "!")
    count = max(size_bytes // (len(key) + len(orjson.dumps(_vary(item, 10**5, "-"))) + 10), 1)
    # Each size has its own names, so that it finds no results of another size in caches.
    numbers = range(count * 3 // 2, count // 2, -1) if is_changed else range(count)
    mark = f"-{size_bytes % 97}-"
    if isinstance(example, dict):
        return {f"{key}{mark}{number}": item for number in numbers}
    return [item if case.shape in ("equal", "invalid") else _vary(item, number, mark) for number in numbers]


def _vary(item: Any, number: int, mark: str) -> Any:
    """Returns an item with other names and numbers. Constants and nested values remain."""
    if isinstance(item, dict):
        return {name: value if isinstance(value, dict) else _vary(value, number, mark) for name, value in item.items()}
    if isinstance(item, str) and item.startswith("10.0."):
        return f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}{'/32' if '/' in item else ''}"
    if isinstance(item, str) and (item[:1].islower() or item[:1] == "/"):
        return f"{item}{mark}{number}"
    return number % 65535 + 1 if type(item) is int else item
