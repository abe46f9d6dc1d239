"""Finds problems in the schemas of valid CustomResourceDefinitions.

Source: getUnrecognizedFormatsInCRD and getNonScalarListTypeSetWarnings in apiextensions-apiserver's
pkg/registry/customresourcedefinition/strategy.go.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from k8sfromscratch.api.custom_resources.formats import is_known_format
from k8sfromscratch.api.objects import Object

_NUMBER_FORMATS = {"integer": ("int32", "int64"), "number": ("float", "double")}
_COMBINATIONS = ("allOf", "anyOf", "oneOf")


def check_definition(definition: Object) -> list[str]:
    """Warns about formats that are not validated, and about sets that server-side apply cannot merge."""
    formats: dict[str, None] = {}
    sets: set[str] = set()
    for version in definition["spec"]["versions"]:
        for schema in _iterate_schemas((version.get("schema") or {}).get("openAPIV3Schema") or {}):
            if schema.get("format") and not _is_validated(schema.get("type") or "", schema["format"]):
                formats[f'unrecognized format "{schema["format"]}"'] = None
            item_type = (schema.get("items") or {}).get("type")
            if schema.get("x-kubernetes-list-type") == "set" and item_type in ("object", "array"):
                sets.add(
                    f'x-kubernetes-list-type: set for items of type "{item_type}" is not supported by server-side apply'
                    " or CEL validation rules"
                )
    return [*formats, *sorted(sets)]


def _is_validated(type_: str, form: str) -> bool:
    if type_ in ("", "string"):
        return is_known_format(form)
    return form in _NUMBER_FORMATS.get(type_, ())


def _iterate_schemas(schema: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yields a schema and all schemas in it."""
    yield schema
    children = [schema.get("items"), schema.get("additionalProperties"), schema.get("not")]
    children += (schema.get("properties") or {}).values()
    for keyword in _COMBINATIONS:
        children += schema.get(keyword) or ()
    for child in children:
        if isinstance(child, Mapping):
            yield from _iterate_schemas(child)
