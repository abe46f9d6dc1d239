"""Derives objects with one wrong field from the valid ones that `generated` loads.

    valid object  ─►  a field is absent, empty, malformed, negative, too large or repeated  ─►  dry run  ─►  verdict

Each field is changed once for each field that contains its definition, because the rules of a selector or a reference
depend on its place. `scripts/record_mutations.py` records upstream's verdicts.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.decode import field_schema
from k8sfromscratch.api.schema.node import SchemaNode
from tests.support.recorded.generated import RECORDED, load_objects, resource_of
from tests.support.recorded.object_generator import Path

VERDICTS = RECORDED / "mutations.json"
DEVIATIONS = RECORDED / "mutation_deviations.yaml"
ACCEPTED: Sequence[Any] = [201]
_MALFORMED = "Not/../valid!"
_LONG = "a" * 1100
_ABSENT = object()
_SAME_EVERYWHERE = ("PodSpec", "JSONSchemaProps", "ObjectMeta")
"""Large definitions whose rules hardly depend on their place."""


class Mutation(NamedTuple):
    """`name` is like `Pod/spec.containers.0.name/absent`."""

    kind: str
    name: str
    sent: Object


def list_mutations() -> list[Mutation]:
    """Returns all mutations, always in the same order."""
    seen: set[tuple[str, ...]] = set()
    found: dict[str, Mutation] = {}
    for kind, subresource, sent, answer in load_objects():
        if subresource or answer is None:
            continue
        for path, node, value in _walk_new_fields(field_schema(resource_of(kind)), sent, (), kind, seen):
            for label, changed in _list_changes(node, value):
                name = f"{kind}/{'.'.join(map(str, path))}/{label}"
                found.setdefault(name, Mutation(kind, name, _replace(sent, path, changed)))
    return list(found.values())


def digest(mutations: Sequence[Mutation]) -> str:
    """Identifies the requests to which recorded verdicts belong."""
    return hashlib.sha256(orjson.dumps([tuple(mutation) for mutation in mutations])).hexdigest()


def read_verdict(status: int, answer: Mapping[str, Any]) -> list[Any]:
    """Returns the status, followed by `REASON FIELD` for each cause."""
    causes = (answer.get("details") or {}).get("causes") or () if status == 422 else ()
    return [status, *sorted({f"{cause['reason'].removeprefix('FieldValue')} {cause['field']}" for cause in causes})]


def _walk_new_fields(
    node: SchemaNode | None, value: Any, path: Path, holder: str, seen: set[tuple[str, ...]]
) -> Iterator[tuple[Path, SchemaNode, Any]]:
    """Yields the fields below `value` that are not empty and not in `seen`. `holder` is the field that contains it."""
    if node is None or not isinstance(value, dict | list):
        return
    for key, child in value.items() if isinstance(value, dict) else enumerate(value):
        below, inner = node.child(key), holder
        if below is None or (key in ("apiVersion", "kind", "status") and not path):
            continue
        if node.is_struct:
            inner = f"{node.ref}.{key}"
            field = ("" if node.ref.endswith(_SAME_EVERYWHERE) else holder, inner)
            if child and field not in seen:
                seen.add(field)
                yield (*path, key), below, child
        yield from _walk_new_fields(below, child, (*path, key), inner, seen)


def _list_changes(node: SchemaNode, value: Any) -> Iterator[tuple[str, Any]]:
    yield "absent", _ABSENT
    if isinstance(value, list) and node.items is not None:
        yield "repeated", [*value, value[0]]
        for label, item in _list_wrong_values(node.items, value[0]):
            yield f"item {label}", [item, *value[1:]]
        if isinstance(value[0], str):
            yield "item empty", ["", *value[1:]]
    elif isinstance(value, dict) and node.additional is not None:
        key, first = next(iter(value.items()))
        yield "key malformed", {**value, _MALFORMED: first}
        for label, item in _list_wrong_values(node.additional, first):
            yield f"value {label}", {**value, key: item}
    else:
        yield from _list_wrong_values(node, value)


def _list_wrong_values(node: SchemaNode, value: Any) -> Sequence[tuple[str, Any]]:
    if node.format == "quantity":
        return [("negative", "-1")]
    if node.is_int_or_string:
        return [("negative", -1), ("malformed", _MALFORMED)]
    match value:
        case int() if not isinstance(value, bool):
            return [("negative", -1), ("large", 2**31 - 1)]
        case str() if node.format not in ("date-time", "byte"):
            return [("malformed", _MALFORMED), ("long", _LONG)]
        case dict() if value:
            return [("empty", {})]
    return []


def _replace(obj: Any, path: Path, value: Any) -> Any:
    """Returns a copy with another value at `path`. It shares all other values with `obj`."""
    key, changed = path[0], obj.copy()
    changed[key] = _replace(obj[key], path[1:], value) if path[1:] else value
    if changed[key] is _ABSENT:
        del changed[key]
    return changed
