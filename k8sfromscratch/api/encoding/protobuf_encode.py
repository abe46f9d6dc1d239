"""Encodes objects in Kubernetes' protobuf, for clients that accept it.

`protobuf_messages` contains the fields of each message. A field that an object does not have is not written; for Go
that is the same as its zero value. In a watch, the length of each event precedes it in four bytes:

    length | WatchEvent{ 1: type, 2: RawExtension{ 1: the object with its envelope } }

Each field has a writer, which is a function from its JSON value to its bytes. The writers of a message are created when
it is first written. Then an object costs one call for each of its fields.
"""

import base64
import struct
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import cache, partial
from typing import Any

import orjson

from k8sfromscratch.api.encoding.protobuf_messages import MAGIC, Field, find_message, get_fields
from k8sfromscratch.api.encoding.protobuf_wire import encode_chunk, encode_integer, encode_tag, encode_varint
from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.bounded_cache import cached

Writer = Callable[[Any], bytes]
_FieldWriters = tuple[dict[str, Writer], list[tuple[int, Writer]]]
"""The writers of a message's named fields, and the numbers and writers of its embedded messages."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_SCHEMA = "apiextensions.v1.JSONSchemaProps"
_MICRO_TIME_LENGTH = 27
"""Length of a time with microseconds."""


def encode(obj: Object) -> bytes:
    """Encodes an object, a list or a Status with its envelope. Raises ValueError if the kind has no message."""
    return encode_envelope(obj.get("apiVersion", ""), obj["kind"], encode_content(obj))


def encode_content(obj: Object) -> bytes:
    """Encodes an object without its envelope. Raises ValueError if the kind has no message."""
    api_version, kind = obj.get("apiVersion", ""), obj["kind"]
    message = find_message(api_version, kind)
    if message is None:
        raise ValueError(f"{kind} in version {api_version} has no protobuf message")
    return _create_message_writer(message)(obj)


def encode_envelope(api_version: str, kind: str, content: bytes) -> bytes:
    """Adds the envelope to an object that `encode_content` encoded."""
    return b"".join((_begin_envelope(api_version, kind, len(content)), content, _NO_ENCODING))


def _begin_envelope(api_version: str, kind: str, content_bytes: int) -> bytes:
    type_meta = encode_chunk(1, api_version.encode()) + encode_chunk(2, kind.encode())
    return b"".join((MAGIC, encode_chunk(1, type_meta), encode_tag(2, 2), encode_varint(content_bytes)))


def frame_list(api_version: str, kind: str, metadata: Object, items_bytes: int) -> tuple[bytes, bytes]:
    """Returns the bytes before and after the items of a list. `items_bytes` is from `measure_list_items`."""
    head = encode_chunk(1, _create_message_writer("meta.v1.ListMeta")(metadata))
    return _begin_envelope(api_version, kind, len(head) + items_bytes) + head, _NO_ENCODING


def join_list_items(contents: Iterable[bytes]) -> bytes:
    """Returns objects that `encode_content` encoded as items of a list."""
    parts: list[bytes] = []
    for content in contents:
        parts += (_begin_item(len(content)), content)
    return b"".join(parts)


def measure_list_items(lengths: Sequence[int]) -> int:
    """Returns the length of the result of `join_list_items` for contents with these lengths."""
    return sum((len(_begin_item(length)) + length) * count for length, count in Counter(lengths).items())


@cached()
def _begin_item(content_bytes: int) -> bytes:
    return encode_tag(2, 2) + encode_varint(content_bytes)


def encode_event(event_type: str, enveloped_object: bytes) -> bytes:
    """Encodes a watch event, with its length."""
    message = encode_chunk(1, event_type.encode()) + encode_chunk(2, encode_chunk(1, enveloped_object))
    return len(message).to_bytes(4) + message


_NO_ENCODING = encode_chunk(3, b"") + encode_chunk(4, b"")


# -- messages


@cache
def _create_message_writer(name: str) -> Writer:
    """Returns the function that encodes this message, without a tag."""
    writers: _FieldWriters | None = None

    def write(obj: Mapping[str, Any]) -> bytes:
        nonlocal writers
        if writers is None:
            # Not earlier, because a message may contain itself. One assignment, because threads share this function.
            writers = _create_field_writers(name)
        fields, embedded = writers
        parts = [fields[key](value) for key, value in obj.items() if value is not None and key in fields]
        for number, write_embedded in embedded:
            parts.append(encode_chunk(number, write_embedded(obj)))
        return b"".join(parts)

    return write


def _create_field_writers(message: str) -> _FieldWriters:
    fields = get_fields(message).items()
    return (
        {field.name: _create_field_writer(number, field) for number, field in fields if field.name},
        [(number, _create_message_writer(field.type)) for number, field in fields if not field.name],
    )


def _create_field_writer(number: int, field: Field) -> Writer:
    """Returns the function that encodes this field with its tag, or with several tags if it is a list or map."""
    if field.shape == "map":
        encode_value = _create_value_writer(2, field.type)
        return lambda values: b"".join(
            [encode_chunk(number, encode_chunk(1, key.encode()) + encode_value(values[key])) for key in sorted(values)]
        )
    encode_item = _create_value_writer(number, field.type)
    return (lambda items: b"".join([encode_item(item) for item in items])) if field.shape == "list" else encode_item


def _create_value_writer(number: int, kind: str) -> Writer:
    """Returns the function that encodes one value with its tag."""
    if kind in ("int", "bool"):
        head = encode_tag(number, 0)
        return lambda value: head + encode_varint(value & 0xFFFF_FFFF_FFFF_FFFF)
    if kind == "double":
        head = encode_tag(number, 1)
        return lambda value: head + struct.pack("<d", value)
    head = encode_tag(number, 2)
    content = _ENCODERS.get(kind) or _create_message_writer(kind)

    def write(value: Any) -> bytes:
        data = content(value)
        return head + encode_varint(len(data)) + data

    return write


# -- scalars


@cached()
def _encode_time(text: str | None) -> bytes:
    if text is None:
        return b""  # in a map, a time that is not set
    moment = datetime.fromisoformat(text) - _EPOCH
    seconds = encode_integer(1, moment.days * 86_400 + moment.seconds)
    return seconds + encode_integer(2, moment.microseconds * 1000) if len(text) == _MICRO_TIME_LENGTH else seconds


def _encode_int_or_string(value: int | str) -> bytes:
    return (
        encode_integer(1, 1) + encode_chunk(3, value.encode())
        if isinstance(value, str)
        else encode_integer(1, 0) + encode_integer(2, value)
    )


def _encode_json(value: Any) -> bytes:
    return b"" if value is None else encode_chunk(1, orjson.dumps(value))


def _encode_schema_or_bool(value: Object | bool) -> bytes:
    return (
        encode_integer(1, value)
        if isinstance(value, bool)
        else encode_integer(1, 1) + _create_value_writer(2, _SCHEMA)(value)
    )


def _encode_schema_or_list(value: Any, item: str = _SCHEMA) -> bytes:
    if isinstance(value, list):
        return _create_field_writer(2, Field("", item, "list"))(value)
    return _create_value_writer(1, _SCHEMA)(value)


_ENCODERS: Mapping[str, Writer] = {
    "string": str.encode,
    "bytes": base64.b64decode,
    "Time": _encode_time,
    "MicroTime": _encode_time,
    "Quantity": lambda text: encode_chunk(1, text.encode()),
    "IntOrString": _encode_int_or_string,
    "Strings": lambda texts: b"".join([encode_chunk(1, text.encode()) for text in texts]),
    "RawExtension": _encode_json,
    "FieldsV1": _encode_json,
    "JSON": _encode_json,
    "JSONSchemaPropsOrBool": _encode_schema_or_bool,
    "JSONSchemaPropsOrArray": _encode_schema_or_list,
    "JSONSchemaPropsOrStringArray": partial(_encode_schema_or_list, item="string"),
}
