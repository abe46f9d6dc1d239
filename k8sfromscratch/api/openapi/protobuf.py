"""Encodes the OpenAPI v2 document in protobuf, as gnostic's openapi.v2.Document.

kubectl before 1.29 reads `/openapi/v2` only in this form. The field numbers are those of OpenAPIv2.proto. Only fields
that our documents contain are supported.
"""

from collections.abc import Mapping
from typing import Any

import orjson

from k8sfromscratch.api.encoding.protobuf_wire import encode_chunk, encode_integer

_METHODS = {"get": 2, "put": 3, "post": 4, "delete": 5, "options": 6, "head": 7, "patch": 8}


def encode(document: Mapping[str, Any]) -> bytes:
    info = _encode_text(1, document["info"]["title"]) + _encode_text(2, document["info"]["version"])
    paths = b"".join(
        encode_chunk(2, _encode_text(1, path) + encode_chunk(2, _encode_path_item(item)))
        for path, item in document["paths"].items()
    )
    return b"".join(
        (
            _encode_text(1, document["swagger"]),
            encode_chunk(2, info),
            encode_chunk(8, paths),
            encode_chunk(9, _encode_named_schemas(document["definitions"])),
        )
    )


def _encode_path_item(item: Mapping[str, Any]) -> bytes:
    operations = b"".join(
        encode_chunk(_METHODS[method], _encode_operation(of)) for method, of in item.items() if method in _METHODS
    )
    return operations + b"".join(
        encode_chunk(9, _encode_parameter(parameter)) for parameter in item.get("parameters", ())
    )


def _encode_operation(operation: Mapping[str, Any]) -> bytes:
    return b"".join(
        (
            *(_encode_text(1, tag) for tag in operation.get("tags", ())),
            _encode_text(5, operation["operationId"]),
            *(_encode_text(7, kind) for kind in operation.get("consumes", ())),
            *(encode_chunk(8, _encode_parameter(parameter)) for parameter in operation.get("parameters", ())),
            encode_chunk(
                9,
                b"".join(
                    encode_chunk(1, _encode_text(1, code) + encode_chunk(2, _encode_response(of)))
                    for code, of in operation["responses"].items()
                ),
            ),
            _encode_extensions(13, operation),
        )
    )


def _encode_response(response: Mapping[str, Any]) -> bytes:
    schema = response.get("schema")
    content = _encode_text(1, response["description"]) + (
        encode_chunk(2, encode_chunk(1, _encode_schema(schema))) if schema else b""
    )
    return encode_chunk(1, content)


def _encode_parameter(parameter: Mapping[str, Any]) -> bytes:
    """Encodes a ParametersItem.

    Query and path parameters have separate messages. Their field numbers differ after `name`.
    """
    required, where, name = _encode_flag(1, parameter.get("required")), parameter["in"], parameter["name"]
    if where == "body":
        body = (
            _encode_text(2, name)
            + _encode_text(3, where)
            + _encode_flag(4, parameter.get("required"))
            + encode_chunk(5, _encode_schema(parameter["schema"]))
        )
        return encode_chunk(1, encode_chunk(1, body))
    type_number, unique_number, sub_schema = (6, 20, 3) if where == "query" else (5, 19, 4)
    content = (
        required
        + _encode_text(2, where)
        + _encode_text(4, name)
        + _encode_text(type_number, parameter["type"])
        + _encode_flag(unique_number, parameter.get("uniqueItems"))
    )
    return encode_chunk(1, encode_chunk(2, encode_chunk(sub_schema, content)))


def _encode_named_schemas(schemas: Mapping[str, Any]) -> bytes:
    return b"".join(
        encode_chunk(1, _encode_text(1, name) + encode_chunk(2, _encode_schema(schema)))
        for name, schema in schemas.items()
    )


def _encode_schema(schema: Mapping[str, Any]) -> bytes:
    parts = [
        _encode_text(1, schema.get("$ref", "")),
        _encode_text(2, schema.get("format", "")),
        _encode_text(4, schema.get("description", "")),
        *(_encode_text(19, name) for name in schema.get("required", ())),
        *(encode_chunk(20, _encode_any(value)) for value in schema.get("enum", ())),
    ]
    if "default" in schema:
        parts.append(encode_chunk(5, _encode_any(schema["default"])))
    additional = schema.get("additionalProperties")
    if isinstance(additional, Mapping):
        parts.append(encode_chunk(21, encode_chunk(1, _encode_schema(additional))))
    if "type" in schema:
        parts.append(encode_chunk(22, _encode_text(1, schema["type"])))
    if "items" in schema:
        parts.append(encode_chunk(23, encode_chunk(1, _encode_schema(schema["items"]))))
    if "properties" in schema:
        parts.append(encode_chunk(25, _encode_named_schemas(schema["properties"])))
    parts.append(_encode_extensions(31, schema))
    return b"".join(parts)


def _encode_extensions(number: int, of: Mapping[str, Any]) -> bytes:
    """Encodes the fields whose names begin with `x-`. Their values are YAML, and JSON is valid YAML."""
    return b"".join(
        encode_chunk(number, _encode_text(1, name) + encode_chunk(2, _encode_any(value)))
        for name, value in of.items()
        if name.startswith("x-")
    )


def _encode_any(value: Any) -> bytes:
    return encode_chunk(2, orjson.dumps(value))


def _encode_text(number: int, text: str) -> bytes:
    return encode_chunk(number, text.encode()) if text else b""


def _encode_flag(number: int, value: Any) -> bytes:
    return encode_integer(number, 1) if value else b""
