"""Formats the rows of custom resources: the name, and the columns that `additionalPrinterColumns` defines.

Source: apiextensions-apiserver's pkg/registry/customresource/tableconvertor.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

import orjson

from k8sfromscratch.api.columns import Column
from k8sfromscratch.api.columns.text import format_time_since
from k8sfromscratch.api.custom_resources.jsonpath import JsonPath, PathError, compile_path
from k8sfromscratch.api.objects import Object

_AGE: Mapping[str, Any] = {
    "name": "Age",
    "type": "date",
    "jsonPath": ".metadata.creationTimestamp",
    "description": "The time since the object was created.",
}
"""The column of definitions without `additionalPrinterColumns`."""


class CustomColumns:
    """The columns of a custom resource. `definitions` are its `additionalPrinterColumns`.

    A column with an invalid path is omitted, and so are the columns after it.
    """

    def __init__(self, definitions: Sequence[Mapping[str, Any]]) -> None:
        self._paths: list[tuple[str, JsonPath]] = []
        for definition in definitions or [_AGE]:
            try:
                self._paths.append((definition["type"], compile_path(definition["jsonPath"])))
            except PathError:
                break
        self.columns: tuple[Column, ...] = (
            Column("Name", "string", "name", "The object's name, unique among its kind and namespace."),
            *(
                Column(
                    definition["name"],
                    definition["type"],
                    definition.get("format", ""),
                    definition.get("description", ""),
                    definition.get("priority", 0),
                )
                for definition in (definitions or [_AGE])[: len(self._paths)]
            ),
        )

    def cells(self, obj: Object, now: datetime) -> list[Any]:
        return [obj["metadata"]["name"], *(_convert_cell(kind, path.find(obj), now) for kind, path in self._paths)]


def _convert_cell(kind: str, values: Sequence[Any], now: datetime) -> Any:
    """Converts the first value to the type of the column.

    Returns None if there is no value or if it has another type.
    """
    value = values[0] if values else None
    match kind, value:
        case _, None:
            return None
        case "string", str():
            return value
        case "string", _:
            return orjson.dumps(value).decode()
        case "boolean", bool():
            return value
        case (("integer" | "number" | "boolean"), bool()):
            return None
        case "integer", int() | float():
            return int(value)
        case "number", int() | float():
            return value
        case "date", str():
            try:
                return format_time_since(value, now)
            except (ValueError, TypeError):
                return "<invalid>"
    return None
