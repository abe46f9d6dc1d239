"""HPACK header blocks (RFC 7541) of one HTTP/2 connection, optimized for gRPC, which repeats the same few headers.

cache            a block that did not change the decoder's table decodes to the same headers again: one dict lookup
plain literals   headers that we send are never added to the peer's table, so their encoded bytes are constant
"""

from collections.abc import Iterable, Sequence

import hpack

Headers = tuple[tuple[str, str], ...]

CACHED_MAX, CACHED_BLOCK_MAX_BYTES = 256, 1024
"""Limits of the cache: the number of blocks, and the size of one block."""


class HeaderError(ValueError):
    """A header block cannot be decoded. The connection must be closed, because its compression state is lost."""


class HeaderReader:
    """Decodes header blocks.

    invariant: every cached block would decode to the cached headers now, without changing the decoder's table
    """

    def __init__(self, size_max_bytes: int) -> None:
        self._decoder = hpack.Decoder(max_header_list_size=size_max_bytes)
        self._cache: dict[bytes, Headers] = {}

    def read(self, block: bytes) -> Headers:
        """Decodes a header block. Raises HeaderError."""
        cached = self._cache.get(block)
        if cached is not None:
            return cached
        table = self._decoder.header_table
        before = (table.dynamic_entries[0] if table.dynamic_entries else None, table.maxsize)
        try:
            headers = tuple((str(name), str(value)) for name, value in self._decoder.decode(block))
        except (hpack.HPACKError, UnicodeDecodeError) as error:
            raise HeaderError(f"cannot decode the headers: {error}") from error
        after = (table.dynamic_entries[0] if table.dynamic_entries else None, table.maxsize)
        if before[0] is not after[0] or before[1] != after[1]:
            self._cache.clear()  # the table changed, so the same bytes may now mean other headers
        elif len(self._cache) < CACHED_MAX and len(block) <= CACHED_BLOCK_MAX_BYTES:
            self._cache[block] = headers
        return headers


def encode_headers(headers: Iterable[tuple[str, str]]) -> bytes:
    """Encodes headers as literals that are not added to a table (RFC 7541 §6.2.2), so the result is always the same."""
    out = bytearray()
    for name, value in headers:
        raw_name, raw_value = name.encode(), value.encode()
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
