"""Names the parts of a user's text that the apiserver has accepted, but has not stored as they were written.

    the user's change          the stored object         the note
    data: {n1: null}           no n1                     data.n1 is not stored, because it has no value. …
    cpu: 0.5                   cpu: 500m                 ….cpu is stored as "500m".
    removes dnsPolicy          dnsPolicy: ClusterFirst   ….dnsPolicy is not removed. It is stored as "ClusterFirst".

The comparison uses the apiserver's answer, so it covers every cause: nulls, defaults, pruning, and admission.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import orjson

from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.tools.console.merge import index_items, is_equal, join_path

STATUS_IGNORED = "The cluster has ignored your change of the status, which its controllers write."
SERVER_METADATA = ("creationTimestamp", "generation", "managedFields", "resourceVersion", "uid")
"""No user edits these fields."""
MISSING: Any = object()
"""Stands for a missing field. None is a field without a value."""


@dataclass(frozen=True, slots=True)
class Difference:
    field: str
    written: Any
    stored: Any


def describe_edit(original: Object, edited: Object, stored: Object, schema: SchemaNode | None) -> list[str]:
    """Returns a note for each change from `original` to `edited` that `stored` lacks."""
    return _describe(list(_compare(original, _select_intended(edited, original), stored, schema, "")))


def describe_creation(written: Object, stored: Object, schema: SchemaNode | None) -> list[str]:
    """Returns a note for each lost field. The apiserver completes most new objects, so other values get no note."""
    found = _compare({}, _select_intended(written, {}), stored, schema, "")
    return _describe([each for each in found if each.stored is MISSING or _is_status(each)])


def _select_intended(written: Object, original: Object) -> Object:
    """Restores the server's fields if the user has left them out. The apiserver moves `stringData` into `data`."""
    old = metadata_of(original)
    metadata = {key: old[key] for key in SERVER_METADATA if key in old} | written["metadata"]
    intended = {key: original[key] for key in original.keys() & {"status"}} | written | {"metadata": metadata}
    if (written.get("apiVersion"), written.get("kind")) == ("v1", "Secret"):
        intended.pop("stringData", None)
    return intended


def _compare(original: Any, written: Any, stored: Any, schema: SchemaNode | None, field: str) -> Iterator[Difference]:
    if _is_same(original, written) or _is_same(written, stored):
        return
    if isinstance(written, dict) and (isinstance(stored, dict) or (stored is MISSING and schema)):
        old, new = (value if isinstance(value, dict) else {} for value in (original, stored))
        for key in written | old:
            before, wanted, after = (each.get(key, MISSING) for each in (old, written, new))
            yield from _compare(before, wanted, after, schema.child(key) if schema else None, join_path(field, key))
    elif (items := _pair_items(original, written, stored, schema)) is not None:
        for key, (before, wanted, after) in items.items():
            yield from _compare(before, wanted, after, schema.items if schema else None, f"{field}[{key}]")
    elif not _means_absence(original, written, stored, schema, field):
        yield Difference(field, written, stored)


def _pair_items(
    original: Any, written: Any, stored: Any, schema: SchemaNode | None
) -> dict[str, tuple[Any, ...]] | None:
    """Returns the three versions of each item, by its merge key or its index. Returns None if they do not match."""
    if not isinstance(written, list) or not isinstance(stored, list):
        return None
    own, new = index_items(written, schema), index_items(stored, schema)
    if own is not None and new is not None:
        old = index_items(original, schema) or {}
        return {key: tuple(each.get(key, MISSING) for each in (old, own, new)) for key in own | old}
    if len(written) != len(stored):
        return None
    if not isinstance(original, list) or len(original) != len(written):
        original = [MISSING] * len(written)
    return {str(index): versions for index, versions in enumerate(zip(original, written, stored, strict=True))}


def _means_absence(original: Any, written: Any, stored: Any, schema: SchemaNode | None, field: str) -> bool:
    """Returns whether the written value has the same meaning as a field that the user has not set."""
    if written is None and field.endswith("metadata.creationTimestamp"):  # generated manifests contain it
        return True
    if stored is not MISSING:
        return False
    if written is None:  # `labels:` remains when the user deletes the last label
        return isinstance(original, dict | list)
    # Built-in types omit false, 0 and "". The metadata of custom objects is such a type.
    return not written and (schema is not None or field.startswith("metadata."))


def _is_same(one: Any, other: Any) -> bool:
    return one is other if one is MISSING or other is MISSING else is_equal(one, other)


def _is_status(difference: Difference) -> bool:
    return difference.field.partition(".")[0] == "status"


def _describe(differences: list[Difference]) -> list[str]:
    """All fields of the status share one note."""
    return list(dict.fromkeys(STATUS_IGNORED if _is_status(each) else _write_note(each) for each in differences))


def _write_note(difference: Difference) -> str:
    field, written, stored = difference.field, difference.written, difference.stored
    if stored is not MISSING:
        value = orjson.dumps(stored).decode()
        return (
            f"{field} is not removed. It is stored as {value}."
            if written is MISSING
            else f"{field} is stored as {value}."
        )
    if written is None:
        return f'{field} is not stored, because it has no value. For an empty text, write "".'
    return f"{field} is not stored."
