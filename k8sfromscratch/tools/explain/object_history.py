"""Compares two versions of an object field by field, and finds the author of each change.

    old: {"spec": {"containers": [{"name": "web", "image": "nginx:1"}]}}
    new: {"spec": {"containers": [{"name": "web", "image": "nginx:2"}]}}      spec.containers[web].image: nginx:1 → nginx:2

The authors come from `metadata.managedFields`: each entry contains the fields that a manager has set last.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import orjson

from k8sfromscratch.api.objects import Object

MISSING = object()
"""The value of a field that one of the versions does not have."""

MERGE_KEYS = ("name", "type", "uid", "containerPort", "port", "ip", "key", "topologyKey", "mountPath")
"""Fields that identify the items of a list. Lists of other items are compared by position."""

VALUE_LENGTH_MAX = 100
"""Longest value in a line. Annotations can contain whole manifests."""

_UNRELATED = {("metadata", "managedFields"), ("metadata", "resourceVersion"), ("metadata", "generation")}
"""Fields that the apiserver changes with each version."""

Step = str | tuple[str, Any]
"""A field, or an item of a list: its merge key and the key's value. The merge key of a position is empty."""


@dataclass(frozen=True, slots=True)
class Change:
    path: tuple[Step, ...]
    old: Any
    new: Any

    def __str__(self) -> str:
        return self.format(_text)

    def format(self, format_value: Callable[[Any], str]) -> str:
        """Returns the change as one line of text."""
        path = ""
        for step in self.path:
            path += f"[{step[1]}]" if isinstance(step, tuple) else f".{step}" if path else step
        if self.old is MISSING:
            return f"{path}: {format_value(self.new)} (added)"
        if self.new is MISSING:
            return f"{path}: {format_value(self.old)} (removed)"
        return f"{path}: {format_value(self.old)} → {format_value(self.new)}"


def format_briefly(value: Any) -> str:
    """Returns a value as one line of at most `VALUE_LENGTH_MAX` characters."""
    text = " ".join(_text(value).split())
    return text if len(text) <= VALUE_LENGTH_MAX else f"{text[: VALUE_LENGTH_MAX - 1]}…"


def compare_versions(old: Object, new: Object) -> list[Change]:
    """Returns the changed fields. Added and removed mappings are one change each."""
    return [change for change in _compare((), old, new) if change.path not in _UNRELATED]


def _compare(path: tuple[Step, ...], old: Any, new: Any) -> Iterator[Change]:
    if path in _UNRELATED or old == new:
        return
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for key in [*old, *(key for key in new if key not in old)]:
            yield from _compare((*path, key), old.get(key, MISSING), new.get(key, MISSING))
    elif isinstance(old, list) and isinstance(new, list) and (merge_key := _find_merge_key(old, new)) is not None:
        before, after = _index(old, merge_key), _index(new, merge_key)
        for key in [*before, *(key for key in after if key not in before)]:
            yield from _compare((*path, (merge_key, key)), before.get(key, MISSING), after.get(key, MISSING))
    else:
        yield Change(path, old, new)


def _find_merge_key(old: Sequence[Any], new: Sequence[Any]) -> str | None:
    """Returns the field that identifies all items of both lists, "" to compare by position, or None for plain values."""
    items = [*old, *new]
    if not items or not all(isinstance(item, Mapping) for item in items):
        return None
    for key in MERGE_KEYS:
        if all(isinstance(item.get(key), str | int) for item in items) and all(
            len({item[key] for item in versions}) == len(versions) for versions in (old, new)
        ):
            return key
    return ""


def _index(items: Sequence[Mapping[str, Any]], merge_key: str) -> dict[Any, Any]:
    return {item[merge_key] if merge_key else position: item for position, item in enumerate(items)}


def find_authors(old: Object | None, new: Object, changes: Sequence[Change]) -> list[str]:
    """Returns the managers that made the changes, such as `kubectl-edit` or `kubelet (status)`."""
    return list(dict.fromkeys(_describe_manager(entry) for entry in _find_entries(old, new, changes)))


def find_time(old: Object | None, new: Object, changes: Sequence[Change]) -> str:
    """Returns the time of the changes, or an empty string if the managed fields do not contain it."""
    return max((str(entry.get("time") or "") for entry in _find_entries(old, new, changes)), default="")


def _find_entries(old: Object | None, new: Object, changes: Sequence[Change]) -> list[Object]:
    """Returns the entries of the managed fields that belong to the changes.

    These are the entries that differ from the old version. An entry that has only lost fields belongs to the previous
    owner of a changed field. Two changes of one manager within a second can have equal entries: then they are those of
    the owners of the changed fields.
    """
    before = _managed(old) if old is not None else []
    changed = [entry for entry in _managed(new) if entry not in before]
    return (
        [entry for entry in changed if not any(_is_part(entry, other) for other in before)]
        or [
            entry
            for entry in _managed(new)
            if any(_owns(entry.get("fieldsV1") or {}, change.path) for change in changes)
        ]
        or changed
    )


def _is_part(part: Any, whole: Any) -> bool:
    """Returns whether all fields of `part` are in `whole`, with the same values."""
    if not isinstance(part, Mapping) or not isinstance(whole, Mapping):
        return bool(part == whole)
    return all(key in whole and _is_part(value, whole[key]) for key, value in part.items())


def _managed(obj: Object) -> list[Object]:
    return obj["metadata"].get("managedFields") or []


def _describe_manager(entry: Object) -> str:
    subresource = entry.get("subresource")
    return f"{entry.get('manager') or 'unknown'}{f' ({subresource})' if subresource else ''}"


def _owns(fields: Mapping[str, Any], path: Sequence[Step]) -> bool:
    """Returns whether a set of fields (FieldsV1) contains a path, or a field above or below it."""
    for step in path:
        if isinstance(step, str):
            inner = fields.get(f"f:{step}")
        else:
            inner = next((value for key, value in fields.items() if _is_item(key, step)), None)
        if inner is None:
            return False
        if not inner:
            return True
        fields = inner
    return True


def _is_item(key: str, step: tuple[str, Any]) -> bool:
    """Returns whether `k:{"name":"web"}` identifies the item of a list."""
    if not key.startswith("k:"):
        return False
    return bool(orjson.loads(key[2:]).get(step[0]) == step[1])


def _text(value: Any) -> str:
    return value if isinstance(value, str) and value else orjson.dumps(value).decode()
