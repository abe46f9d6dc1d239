"""HPACK header blocks (RFC 7541) of one HTTP/2 connection.

cache            a block that did not change the decoder's table decodes to the same headers again: one dict lookup
plain literals   headers that we send are never added to the peer's table, so their encoded bytes are constant

The decoder of the library `hpack` needs as long for the headers of a GET as the apiserver needs for the whole request.
This module therefore uses only its tables.
"""

import re
from collections.abc import Iterable, Sequence

from hpack.table import HeaderTable

from k8sfromscratch.core.protocols.rpc.huffman import decode_huffman

Headers = tuple[tuple[str, str], ...]

CACHED_BLOCK_MAX_BYTES = 1024
TABLE_MAX_BYTES = 4096
"""The default size of the dynamic table. We announce no other."""
FIELD_COST_BYTES = 32
"""Added to the size of each header, in the table and in a block (RFC 7541 §4.1)."""
MALFORMED = (":malformed", "")
"""Replaces a header with control characters or with an invalid name (RFC 9113 §8.2.1)."""

_STATIC = [(name.decode(), value.decode()) for name, value in HeaderTable.STATIC_TABLE]
_FIRST_DYNAMIC = len(_STATIC) + 1
_NAME = re.compile(r":?[-!#$%&'*+.^_`|~0-9a-z]+")
_CONTROL = re.compile(rb"[\0-\x08\n-\x1f\x7f]")


class HeaderError(ValueError):
    """A header block cannot be decoded. The connection must be closed, because its compression state is lost."""


class HeaderReader:
    """Decodes header blocks.

    invariant: every cached block would decode to the cached headers now, without changing the decoder's table
    """

    def __init__(self, size_max_bytes: int, cached_max: int) -> None:
        self._size_max_bytes, self._cached_max = size_max_bytes, cached_max
        self._cache: dict[bytes, tuple[Headers, int]] = {}
        self._table = [(each, len(each[0]) + len(each[1]) + FIELD_COST_BYTES) for each in (MALFORMED, *_STATIC)]
        """Each header with its size, by its index: the unused index 0, the static table, and the dynamic table."""
        self._used_bytes, self._table_max_bytes = 0, TABLE_MAX_BYTES
        self._has_changed = False

    def read(self, block: bytes) -> tuple[Headers, int]:
        """Returns the headers of a block, and their size. Raises HeaderError."""
        if self._cache and (cached := self._cache.get(block)) is not None:
            return cached
        self._has_changed = False
        try:
            decoded = self._decode(block)
        except IndexError:
            raise HeaderError("cannot decode the headers: the block is incomplete, or an index is unknown") from None
        except ValueError as error:
            raise HeaderError(f"cannot decode the headers: {error}") from None
        if self._has_changed:
            self._cache.clear()  # the same bytes may now mean other headers
        elif len(self._cache) < self._cached_max and len(block) <= CACHED_BLOCK_MAX_BYTES:
            self._cache[block] = decoded
        return decoded

    def _decode(self, block: bytes) -> tuple[Headers, int]:
        table, headers, at, end, total_bytes = self._table, list[tuple[str, str]](), 0, len(block), 0
        while at < end:
            first = block[at]
            if 0x80 < first < 0xFF:  # the usual case: an index of one byte
                field, size_bytes = table[first - 0x80]
                at += 1
            elif first & 0x80:
                index, at = _read_integer(block, at, 0x7F)
                if not index:
                    raise ValueError("the index is 0")
                field, size_bytes = table[index]
            elif first & 0x60 == 0x20:
                self._table_max_bytes, at = _read_integer(block, at, 0x1F)
                if headers or self._table_max_bytes > TABLE_MAX_BYTES:
                    raise ValueError("the table's new size is too large, or follows a header")
                self._shrink_table()
                continue
            else:
                field, size_bytes, at = self._read_literal(block, at)
            headers.append(field)
            total_bytes += size_bytes
            if total_bytes > self._size_max_bytes:
                raise ValueError(f"they are larger than the limit of {self._size_max_bytes} bytes")
        return tuple(headers), total_bytes

    def _read_literal(self, block: bytes, at: int) -> tuple[tuple[str, str], int, int]:
        """Returns a header that is not in the table, its size, and the position after it (RFC 7541 §6.2)."""
        is_added = block[at] & 0x40
        index, at = _read_integer(block, at, 0x3F if is_added else 0x0F)
        if index:
            name = self._table[index][0][0]
        else:
            raw_name, at = _read_string(block, at)
            name = raw_name.decode("latin-1")
        value, at = _read_string(block, at)
        size_bytes = len(name) + len(value) + FIELD_COST_BYTES
        if _CONTROL.search(value) or not (index or _NAME.fullmatch(name)):
            field = MALFORMED
        else:
            field = name, value.decode("utf-8", "replace")
        if is_added:
            self._table.insert(_FIRST_DYNAMIC, (field, size_bytes))
            self._used_bytes += size_bytes
            self._shrink_table()
        return field, size_bytes, at

    def _shrink_table(self) -> None:
        self._has_changed = True
        while self._used_bytes > self._table_max_bytes:
            self._used_bytes -= self._table.pop()[1]


def _read_integer(block: bytes, at: int, mask: int) -> tuple[int, int]:
    """Returns an integer that begins in the bits of `mask`, and the position after it (RFC 7541 §5.1)."""
    value = block[at] & mask
    if value < mask:
        return value, at + 1
    for shift in (0, 7, 14, 21):
        at += 1
        value += (block[at] & 0x7F) << shift
        if block[at] < 0x80:
            return value, at + 1
    raise ValueError("an integer is too large")


def _read_string(block: bytes, at: int) -> tuple[bytes, int]:
    """Returns a string and the position after it (RFC 7541 §5.2)."""
    size, start = _read_integer(block, at, 0x7F)
    end = start + size
    if end > len(block):
        raise ValueError("a string is incomplete")
    return decode_huffman(block[start:end]) if block[at] & 0x80 else block[start:end], end


def encode_headers(headers: Iterable[tuple[str, str]]) -> bytes:
    """Encodes headers as literals that are not added to a table (RFC 7541 §6.2.2), so the result is always the same."""
    out = bytearray()
    for name, value in headers:
        raw_name, raw_value = name.encode(), value.encode(errors="surrogateescape")
        out += b"\0" + _integer(len(raw_name)) + raw_name + _integer(len(raw_value)) + raw_value
    return bytes(out)


def _integer(value: int) -> bytes:
    """Encodes a length as an integer with a 7-bit prefix (RFC 7541 §5.1)."""
    if value < 127:
        return bytes([value])
    out, rest = bytearray([127]), value - 127
    while rest >= 128:
        out.append(rest % 128 + 128)
        rest //= 128
    out.append(rest)
    return bytes(out)


def header(headers: Sequence[tuple[str, str]], name: str) -> str:
    """Returns the value of a header, or "" if it is missing."""
    return next((value for key, value in headers if key == name), "")
