"""Decodes objects in Kubernetes' protobuf, which typed Go clients send (`kubectl create deployment`).

    "k8s\\0"  Unknown{ 1: TypeMeta{ 1: apiVersion, 2: kind }, 2: the object, 3: its encoding }

The result is the dict that JSON would give. A field of a later release of Kubernetes has no known name. It becomes a
member such as `field 99`, which the schema reports like any other unknown field.

`protobuf_messages` contains the fields of each message, and `protobuf_encode` is the inverse of this module.
"""

import base64
import struct
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import orjson

from k8sfromscratch.api.encoding import protobuf_wire as wire
from k8sfromscratch.api.encoding.protobuf_messages import MAGIC, find_message, get_fields
from k8sfromscratch.api.encoding.protobuf_wire import Malformed
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.times import format_micro_time, format_time

# No type of the API and no real schema of a CustomResourceDefinition nests deeper. The limit protects the stack.
DEPTH_MAX = 64

_SCHEMA = "apiextensions.v1.JSONSchemaProps"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def decode(body: bytes) -> dict[str, Any]:
    """Returns the object, with apiVersion and kind.

    Raises BadRequest if the body is not a message of a known kind.
    """
    if not body.startswith(MAGIC):
        raise BadRequest("provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]")
    try:
        envelope = dict(wire.decode_fields(body[len(MAGIC) :]))
        type_meta = dict(wire.decode_fields(_expect_bytes(envelope.get(1, b""))))
        api_version, kind = _decode_text(type_meta.get(1, b"")), _decode_text(type_meta.get(2, b""))
        if envelope.get(3):
            raise Malformed(f"content encoding {_decode_text(envelope[3])!r} is not supported")
        message = find_message(api_version, kind)
        if message is None:
            raise Malformed(f'no kind "{kind}" is known for version "{api_version}"')
        return {
            "apiVersion": api_version,
            "kind": kind,
            **_decode_message(message, _expect_bytes(envelope.get(2, b"")), 0),
        }
    except Malformed as error:
        raise BadRequest(f"the protobuf body cannot be decoded: {error}") from error


# -- values


def _decode_message(message: str, data: bytes, depth: int) -> dict[str, Any]:
    if depth > DEPTH_MAX:
        raise Malformed("nested too deeply")
    schema = get_fields(message)
    result: dict[str, Any] = {}
    for number, raw in wire.decode_fields(data):
        field = schema.get(number)
        if field is None:
            if not wire.is_zero(raw):
                result[f"field {number}"] = None
            continue
        if field.shape == "map":
            pair = dict(wire.decode_fields(_expect_bytes(raw)))
            result.setdefault(field.name, {})[_decode_text(pair.get(1, b""))] = _decode_value(
                field.type, pair.get(2, _ZEROS.get(field.type, b"")), depth
            )
            continue
        value = _decode_value(field.type, raw, depth)
        if field.shape == "list":
            result.setdefault(field.name, []).append(value)
        elif not field.name:
            result.update(value)
        elif value is not None and (value or field.keeps_zero):
            result[field.name] = value
    return result


def _decode_value(kind: str, raw: "int | bytes", depth: int) -> Any:
    convert = _DECODERS.get(kind)
    if convert is not None:
        return convert(raw)
    if kind in _SCHEMA_DECODERS:
        return _SCHEMA_DECODERS[kind](raw, depth + 1)
    return _decode_message(kind, _expect_bytes(raw), depth + 1)


def _decode_text(raw: "int | bytes") -> str:
    try:
        return _expect_bytes(raw).decode()
    except UnicodeDecodeError as error:
        raise Malformed("a string is not UTF-8") from error


def _expect_bytes(raw: "int | bytes") -> bytes:
    if isinstance(raw, int):
        raise Malformed("a number where bytes are expected")
    return raw


def _decode_int(raw: "int | bytes") -> int:
    if isinstance(raw, bytes):
        raise Malformed("bytes where a number is expected")
    return raw - (1 << 64) if raw >= 1 << 63 else raw


def _decode_base64(raw: "int | bytes") -> str:
    return base64.b64encode(_expect_bytes(raw)).decode()


def _decode_double(raw: "int | bytes") -> float:
    return float(struct.unpack("<d", _decode_int(raw).to_bytes(8, "little", signed=True))[0])


def _decode_time(raw: "int | bytes", *, micro: bool = False) -> str | None:
    """Returns None for an empty Timestamp. This is Go's zero time, which JSON writes as null."""
    parts = dict(wire.decode_fields(_expect_bytes(raw)))
    if not parts:
        return None
    try:
        moment = _EPOCH + timedelta(
            seconds=_decode_int(parts.get(1, 0)), microseconds=_decode_int(parts.get(2, 0)) // 1000
        )
    except OverflowError as error:
        raise Malformed("a time out of range") from error
    return format_micro_time(moment) if micro else format_time(moment)


def _decode_quantity(raw: "int | bytes") -> str:
    return _decode_text(dict(wire.decode_fields(_expect_bytes(raw))).get(1, b"")) or "0"


def _decode_int_or_string(raw: "int | bytes") -> int | str:
    parts = dict(wire.decode_fields(_expect_bytes(raw)))
    return _decode_text(parts.get(3, b"")) if parts.get(1) == 1 else _decode_int(parts.get(2, 0))


def _decode_strings(raw: "int | bytes") -> list[str]:
    return [_decode_text(value) for number, value in wire.decode_fields(_expect_bytes(raw)) if number == 1]


def _decode_json(raw: "int | bytes") -> Any:
    """Decodes a RawExtension or FieldsV1, which contain JSON."""
    text = dict(wire.decode_fields(_expect_bytes(raw))).get(1, b"")
    if not text:
        return None
    try:
        return orjson.loads(_expect_bytes(text))
    except orjson.JSONDecodeError as error:
        raise Malformed(f"an embedded object is not JSON: {error}") from error


def _decode_schema_or_bool(raw: "int | bytes", depth: int) -> Any:
    parts = dict(wire.decode_fields(_expect_bytes(raw)))
    return _decode_message(_SCHEMA, _expect_bytes(parts[2]), depth) if 2 in parts else _decode_int(parts.get(1, 0)) != 0


def _decode_schema_or_list(raw: "int | bytes", depth: int, item: str = _SCHEMA) -> Any:
    parts = list(wire.decode_fields(_expect_bytes(raw)))
    schema = next((value for number, value in parts if number == 1), b"")
    return [_decode_value(item, value, depth) for number, value in parts if number == 2] or _decode_value(
        _SCHEMA, schema, depth
    )


_SCHEMA_DECODERS: Mapping[str, Callable[["int | bytes", int], Any]] = {
    "JSONSchemaPropsOrBool": _decode_schema_or_bool,
    "JSONSchemaPropsOrArray": _decode_schema_or_list,
    "JSONSchemaPropsOrStringArray": partial(_decode_schema_or_list, item="string"),
}
_DECODERS: Mapping[str, Callable[["int | bytes"], Any]] = {
    "string": _decode_text,
    "int": _decode_int,
    "bool": lambda raw: _decode_int(raw) != 0,
    "bytes": _decode_base64,
    "double": _decode_double,
    "Time": _decode_time,
    "MicroTime": lambda raw: _decode_time(raw, micro=True),
    "Quantity": _decode_quantity,
    "IntOrString": _decode_int_or_string,
    "Strings": _decode_strings,
    "RawExtension": _decode_json,
    "JSON": _decode_json,
    "FieldsV1": _decode_json,
}
_ZEROS: Mapping[str, "int | bytes"] = {"int": 0, "bool": 0}
