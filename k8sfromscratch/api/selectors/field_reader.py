"""Reads the values that a field selector compares from an object.

FieldReader({"spec.nodeName": (("spec", "nodeName"), "")})(pod)  ->  {"spec.nodeName": "worker-1"}
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from k8sfromscratch.api.objects import Object


class FieldReader:
    """Reads the fields of a resource that field selectors can contain.

    `paths` contains the path of each field and the value that is used if the field is absent. `if_empty` contains the
    paths of other fields that are read if a value is empty.
    """

    def __init__(
        self,
        paths: dict[str, tuple[tuple[str, ...], str]],
        if_empty: Mapping[str, tuple[str, ...]] = MappingProxyType({}),
    ) -> None:
        self._paths, self._if_empty = paths, if_empty

    @property
    def names(self) -> frozenset[str]:
        return frozenset(self._paths)

    def __call__(self, obj: Object) -> dict[str, str]:
        """Returns the value of each field as text."""
        values = {name: _read(obj, path, absent) for name, (path, absent) in self._paths.items()}
        for name, path in self._if_empty.items():
            values[name] = values[name] or _read(obj, path, "")
        return values


def _read(obj: Object, path: tuple[str, ...], absent: str) -> str:
    value: Any = obj
    for segment in path:
        value = value.get(segment) if isinstance(value, dict) else None
        if value is None:
            return absent
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)
