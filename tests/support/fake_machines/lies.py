"""A worker whose root changes its answers. `list_lies` builds a lie for each field of each answer that a run has read."""

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

WORDS = ("worker-1", "worker-3", "master-1", "192.0.2.101", "192.0.2.11", "db", "../../outside", "")
"""Other machines, their addresses and their volume, and a path that leaves a folder."""


class Lie(NamedTuple):
    method: str
    description: str
    change: Callable[[Any], Any]


def list_lies(answers: Mapping[str, object]) -> Iterator[Lie]:
    """`answers` has one result of each call, by the name of its method."""
    for method, answer in answers.items():
        for description, change in _list_changes(answer):
            yield Lie(method, f"{method}{description}", change)


def _list_changes(value: Any) -> Iterator[tuple[str, Callable[[Any], Any]]]:
    if dataclasses.is_dataclass(value) or hasattr(value, "_fields"):
        names = getattr(value, "_fields", None) or [field.name for field in dataclasses.fields(value)]
        for name in names:
            for description, change in _list_changes(getattr(value, name)):
                yield f".{name}{description}", _change_field(name, change)
    else:
        for other in _list_others(value):
            yield f" = {other!r}"[:80], lambda _, other=other: other  # type: ignore[misc]


def _change_field(name: str, change: Callable[[Any], Any]) -> Callable[[Any], Any]:
    def apply(value: Any) -> Any:
        if value is None:
            return None
        changed = {name: change(getattr(value, name))}
        return value._replace(**changed) if hasattr(value, "_fields") else dataclasses.replace(value, **changed)

    return apply


def _list_others(value: Any) -> list[Any]:
    """Returns other values of about the same type. `check_types` rejects those that a real connection would reject."""
    match value:
        case bool():
            return [not value]
        case int() | float():
            return [0, 2**50]
        case str():
            return [word for word in WORDS if word != value]
        case dict():
            others = _list_others(next(iter(value.values()), None))
            return [{}, *(dict.fromkeys(value, other) for other in others)] if value else [dict.fromkeys(WORDS, 1)]
        case tuple() | list() | set() | frozenset() if all(isinstance(item, str) for item in value):
            return [type(value)(), type(value)((*value, *WORDS))]
        case list() if all(isinstance(item, bool) for item in value):
            return [[not item for item in value]]
        case tuple() | list():
            return [type(value)()]
    return []
