"""Decodes custom resources in the bodies of requests.

It checks only the types of apiVersion, kind and metadata, with the built-in definition of ObjectMeta, also in embedded
objects. It removes unknown fields. Wrong values of other fields remain: validation reports all of them at once.
"""

from collections.abc import Sequence
from functools import cache
from typing import Any

import orjson

from k8sfromscratch.api.custom_resources import embedded as structural_embedded
from k8sfromscratch.api.custom_resources.structural import StructuralSchema
from k8sfromscratch.api.encoding.json_body import convert_go_numbers
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import (
    OBJECT_META,
    STRICT_ERRORS_MAX,
    FieldValidation,
    Schema,
    check_kind,
    find_definition,
)
from k8sfromscratch.api.schema.wording import build_decode_message, format_path


def check(
    resource: Resource,
    value: Any,
    schema: StructuralSchema,
    *,
    duplicates: Sequence[str] = (),
    field_validation: FieldValidation = "Warn",
) -> tuple[Object, list[str]]:
    """Returns the object without default values, and warnings for the client. Changes `value`. Raises BadRequest."""
    if not isinstance(value, dict):
        raise BadRequest(
            f"the object provided is unrecognized (must be of type {resource.kind}): couldn't get version/kind; json"
            " parse error: not an object"
        )
    if not value.get("kind"):
        raise BadRequest(f"Object 'Kind' is missing in '{orjson.dumps(value)[:1024].decode(errors='replace')}'")
    check_kind(value, resource.api_version, resource.kind)
    prefix = f"{resource.kind} in version {_quote(resource.version)} cannot be handled as a {resource.kind}"
    try:
        metadata, unknown = _decode_metadata(metadata_of(value), "metadata")
        obj: Object = {
            **convert_go_numbers(value),
            "apiVersion": resource.api_version,
            "kind": resource.kind,
            "metadata": metadata,
        }
        unknown += schema.prune(obj)
        if schema.has_embedded:
            unknown += structural_embedded.coerce(schema.raw, obj, _decode_metadata)
    except BadRequest as error:
        raise BadRequest(f"{prefix}: {error.message}") from None
    warnings = [f'unknown field "{field}"' for field in unknown[:STRICT_ERRORS_MAX]]
    warnings += duplicates[: STRICT_ERRORS_MAX - len(warnings)]
    if warnings and field_validation == "Strict":
        raise BadRequest(f"{prefix}: strict decoding error: {', '.join(warnings)}")
    return obj, warnings if field_validation == "Warn" else []


def _decode_metadata(value: Any, metadata_path: str) -> tuple[Object, list[str]]:
    """Returns the metadata and the paths of its unknown fields. Raises BadRequest."""
    result = _load_metadata_schema().check(value)
    if result.problems:
        raise BadRequest(build_decode_message(_load_metadata_schema().root, result.problems[0]))
    return result.value, [f"{metadata_path}.{format_path(location)}" for location in result.unknown]


def _quote(text: str) -> str:
    return f'"{text}"'


@cache
def _load_metadata_schema() -> Schema:
    return Schema(find_definition(OBJECT_META))
