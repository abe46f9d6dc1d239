"""Checks objects within custom resources (`x-kubernetes-embedded-resource`): apiVersion, kind and metadata.

    coerce(schema, obj)     decodes the metadata, removes its unknown fields and returns their paths
    validate(schema, obj)   causes for embedded objects without a type or with invalid metadata

Source: apiextensions-apiserver's pkg/apiserver/schema/objectmeta.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.encoding.json_body import PATH_CHARS_MAX
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation.field import invalid, required
from k8sfromscratch.api.validation.metadata import validate_metadata

MARK = "x-kubernetes-embedded-resource"
_NAMESPACED = Resource("", "", "", "", custom=True)
"""The resource of embedded objects, whose kind is unknown."""

DecodeMetadata = Callable[[Any, str], tuple[Object, list[str]]]
"""Decodes metadata at a path. Returns it with the paths of its unknown fields. Raises BadRequest."""


def has_embedded(schema: Mapping[str, Any]) -> bool:
    children = [*(schema.get("properties") or {}).values(), schema.get("items"), schema.get("additionalProperties")]
    return bool(schema.get(MARK)) or any(has_embedded(child) for child in children if isinstance(child, Mapping))


def coerce(schema: Mapping[str, Any], obj: Any, decode_metadata: DecodeMetadata) -> list[str]:
    """Decodes the metadata of the embedded objects in `obj` and returns the paths of its unknown fields.

    Raises BadRequest if the metadata has a wrong type.
    """
    unknown: list[str] = []
    for path, embedded in _iterate_embedded(schema, obj, ""):
        if "metadata" in embedded:
            embedded["metadata"], unknown_fields = decode_metadata(embedded["metadata"], f"{path}.metadata")
            unknown += unknown_fields
    return unknown


def validate(schema: Mapping[str, Any], obj: Any) -> list[Cause]:
    return [
        cause for path, embedded in _iterate_embedded(schema, obj, "") for cause in _validate_object(path, embedded)
    ]


def _iterate_embedded(schema: Mapping[str, Any], value: Any, path: str) -> Iterator[tuple[str, Object]]:
    """Yields the embedded objects of a value with their paths."""
    if isinstance(value, dict):
        if schema.get(MARK):
            yield path, value
        properties, additional = schema.get("properties") or {}, schema.get("additionalProperties")
        for name, child in value.items():
            if name in properties:
                yield from _iterate_embedded(properties[name], child, f"{path}.{name}" if path else name)
            elif isinstance(additional, Mapping):
                yield from _iterate_embedded(additional, child, f"{path}[{name}]"[:PATH_CHARS_MAX])
    elif isinstance(value, list) and isinstance(schema.get("items"), Mapping):
        for index, child in enumerate(value):
            yield from _iterate_embedded(schema["items"], child, f"{path}[{index}]")


def _validate_object(path: str, obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    for key, check in (("apiVersion", _check_api_version), ("kind", _check_kind)):
        if key not in obj:
            causes.append(required(f"{path}.{key}"))
        elif not isinstance(obj[key], str):
            causes.append(invalid(f"{path}.{key}", obj[key], "must be a string"))
        elif fault := check(obj[key]) if obj[key] else "must not be empty":
            causes.append(invalid(f"{path}.{key}", obj[key], fault))
    meta = obj.get("metadata")
    if isinstance(meta, dict):
        named_metadata = {**meta, "name": meta.get("name") or "fakename"}
        resource = _NAMESPACED if meta.get("namespace") else _CLUSTER_WIDE
        causes += [
            Cause(cause.reason, cause.message, f"{path}.{cause.field}")
            for cause in validate_metadata(resource, {"metadata": named_metadata}, names.check_path_segment)
        ]
    return causes


_CLUSTER_WIDE = Resource("", "", "", "", namespaced=False, custom=True)


def _check_api_version(text: str) -> str:
    return f"unexpected GroupVersion string: {text}" if text.count("/") > 1 else ""


def _check_kind(text: str) -> str:
    messages = names.check_dns_1035_label(text.lower())
    return f"may have mixed case, but should otherwise match: {','.join(messages)}" if messages else ""
