"""Encodes and decodes protobuf's wire format: fields with their numbers, without a schema.

A field consists of a tag (its number and a wire type) and a value.
Values of the wire types 0, 1 and 5 are decoded to int, and all others to bytes.
"""

from collections.abc import Iterator


class Malformed(Exception):
    """The bytes are not a protobuf message."""


def decode_fields(data: bytes) -> Iterator[tuple[int, "int | bytes"]]:
    """Yields the number and value of each field, in the message's order. Raises Malformed."""
    position, size = 0, len(data)
    while position < size:
        tag, position = _read_varint(data, position)
        number, wire = tag >> 3, tag & 7
        if wire == 0:
            value, position = _read_varint(data, position)
            yield number, value
            continue
        if wire == 2:
            length, position = _read_varint(data, position)
        elif wire in (1, 5):
            length = 8 if wire == 1 else 4
        else:
            raise Malformed(f"wire type {wire} is not supported")
        if number == 0 or position + length > size:
            raise Malformed("the message ends in the middle of a field")
        chunk = data[position : position + length]
        position += length
        yield number, chunk if wire == 2 else int.from_bytes(chunk, "little")


def is_zero(value: "int | bytes", depth_max: int = 8) -> bool:
    """Returns whether a field of unknown type has a zero value, which Go writes for fields that are not set.

    Zero values are 0, empty bytes, and a message of such fields.
    """
    if not isinstance(value, bytes):
        return value == 0
    try:
        return depth_max > 0 and all(is_zero(inner, depth_max - 1) for _, inner in decode_fields(value))
    except Malformed:
        return False


def encode_varint(value: int) -> bytes:
    if value < 0x80:
        return _SMALL[value]
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def encode_tag(number: int, wire_type: int) -> bytes:
    return encode_varint(number << 3 | wire_type)


def encode_chunk(number: int, data: bytes) -> bytes:
    """Encodes a field that contains bytes, text or a message."""
    return encode_tag(number, 2) + encode_varint(len(data)) + data


def encode_integer(number: int, value: int) -> bytes:
    return encode_tag(number, 0) + encode_varint(value & 0xFFFF_FFFF_FFFF_FFFF)


def _read_varint(data: bytes, position: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        if position >= len(data) or shift > 63:
            raise Malformed("the message ends in the middle of a number")
        byte = data[position]
        position += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value & 0xFFFF_FFFF_FFFF_FFFF, position
        shift += 7


_SMALL = [bytes([value]) for value in range(0x80)]
