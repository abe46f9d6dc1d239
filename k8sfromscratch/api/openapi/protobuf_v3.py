"""Encodes an OpenAPI v3 document in protobuf, as gnostic's openapi.v3.Document.

The tables map the keys of JSON to the field numbers of OpenAPIv3.proto. They have the keys that our documents and the
schemas of custom resources can contain.
"""

import struct
from collections.abc import Callable, Mapping
from typing import Any

import orjson

from k8sfromscratch.api.encoding.protobuf_wire import encode_chunk, encode_integer

_Encoder = Callable[[int, Any], bytes]
"""Encodes a value as the field with a number."""
_Fields = Mapping[str, tuple[int, _Encoder]]
"""The key `x-` stands for all extensions."""


def encode(document: Mapping[str, Any]) -> bytes:
    return _encode_fields(_DOCUMENT, document)


def _encode_fields(fields: _Fields, message: Mapping[str, Any]) -> bytes:
    parts = []
    for key, value in message.items():
        if key.startswith("x-"):
            key, value = "x-", {key: value}
        if key in fields and value is not None:
            number, encoder = fields[key]
            parts.append(encoder(number, value))
    return b"".join(parts)


def _nest(fields: _Fields) -> _Encoder:
    return lambda number, message: encode_chunk(number, _encode_fields(fields, message))


def _wrap(encoder: _Encoder, inner: int = 1) -> _Encoder:
    """Returns the encoder of a message that has the value in its field `inner`."""
    return lambda number, value: encode_chunk(number, encoder(inner, value))


def _repeat(encoder: _Encoder) -> _Encoder:
    return lambda number, values: b"".join(encoder(number, value) for value in values)


def _name(encoder: _Encoder) -> _Encoder:
    """Returns the encoder of a mapping, which becomes pairs of a name and a value."""
    return lambda number, values: b"".join(
        encode_chunk(number, _encode_text(1, name) + encoder(2, value)) for name, value in values.items()
    )


def _encode_text(number: int, text: str) -> bytes:
    return encode_chunk(number, text.encode())


def _encode_double(number: int, value: float) -> bytes:
    return struct.pack("<Bd", number << 3 | 1, value)  # all these fields have numbers below 16


def _encode_any(number: int, value: object) -> bytes:
    return encode_chunk(number, encode_chunk(2, orjson.dumps(value)))


def _encode_schema(number: int, schema: Mapping[str, Any]) -> bytes:
    if "$ref" in schema:
        return encode_chunk(number, encode_chunk(2, _encode_text(1, schema["$ref"])))
    return encode_chunk(number, encode_chunk(1, _encode_fields(_SCHEMA, schema)))


def _encode_additional(number: int, value: Mapping[str, Any] | bool) -> bytes:
    return encode_chunk(number, encode_integer(2, value) if isinstance(value, bool) else _encode_schema(1, value))


def _encode_default(number: int, value: object) -> bytes:
    """The format has no default values of objects and lists."""
    if isinstance(value, bool):
        return encode_chunk(number, encode_integer(2, value))
    if isinstance(value, int | float):
        return encode_chunk(number, _encode_double(1, value))
    return encode_chunk(number, _encode_text(3, value) if isinstance(value, str) else b"")


def _number(encoder: _Encoder, **numbers: int) -> _Fields:
    return {key: (number, encoder) for key, number in numbers.items()}


_SCHEMA: _Fields = {
    **_number(_encode_text, title=9, pattern=17, type=25, description=34, format=35),
    **_number(_encode_double, multipleOf=10, maximum=11, minimum=13),
    **_number(encode_integer, nullable=1, exclusiveMaximum=12, exclusiveMinimum=14, uniqueItems=20),
    **_number(encode_integer, maxLength=15, minLength=16, maxItems=18, minItems=19, maxProperties=21, minProperties=22),
    **_number(_repeat(_encode_schema), allOf=26, oneOf=27, anyOf=28),
    "example": (7, _encode_any),
    "required": (23, _repeat(_encode_text)),
    "enum": (24, _repeat(_encode_any)),
    "not": (29, lambda number, schema: _nest(_SCHEMA)(number, schema)),
    "items": (30, _wrap(_encode_schema)),
    "properties": (31, _wrap(_name(_encode_schema))),
    "additionalProperties": (32, _encode_additional),
    "default": (33, _encode_default),
    "x-": (36, _name(_encode_any)),
}
_PARAMETER: _Fields = {
    "name": (1, _encode_text),
    "in": (2, _encode_text),
    "required": (4, encode_integer),
    "schema": (10, _encode_schema),
}
_PARAMETERS = _repeat(_wrap(_nest(_PARAMETER)))
_CONTENT = _wrap(_name(_nest({"schema": (1, _encode_schema)})))
_OPERATION: _Fields = {
    "tags": (1, _repeat(_encode_text)),
    "operationId": (5, _encode_text),
    "parameters": (6, _PARAMETERS),
    "requestBody": (7, _wrap(_nest({"content": (2, _CONTENT), "required": (3, encode_integer)}))),
    "responses": (8, _wrap(_name(_wrap(_nest({"description": (1, _encode_text), "content": (3, _CONTENT)}))), 2)),
    "x-": (13, _name(_encode_any)),
}
_PATH: _Fields = {
    **_number(_nest(_OPERATION), get=4, put=5, post=6, delete=7, options=8, head=9, patch=10),
    "parameters": (13, _PARAMETERS),
}
_DOCUMENT: _Fields = {
    "openapi": (1, _encode_text),
    "info": (2, _nest(_number(_encode_text, title=1, version=6))),
    "paths": (4, _wrap(_name(_nest(_PATH)))),
    "components": (5, _nest({"schemas": (1, _wrap(_name(_encode_schema)))})),
}
