"""Indents encoded JSON with two spaces, without building a result of any size at once.

    {"a":[1,2],"b":{}}  →  {
                             "a": [
                               1,
                               2
                             ],
                             "b": {}
                           }

Each line of a deeply nested value begins with hundreds of spaces, so the result can be 250 times as large as the input.
"""

import re
from collections.abc import Iterator

import orjson

from k8sfromscratch.api.encoding.json_body import DEPTH_MAX

WHOLE_BYTES_MAX = 2 * 1024**2
"""The largest result that is built at once. orjson does this ten times as fast as `indent_in_parts`."""
PART_BYTES = 256 * 1024

_TOKEN = re.compile(rb'"[^"]*"|\{\}|\[\]|[^"\s,:{}\[\]]+|\S')
_BACKSLASH, _QUOTE = b"\x00", b"\x01"
"""They replace two escapes, so that each remaining quote begins or ends a string. JSON cannot contain them."""


def has_small_result(encoded: bytes) -> bool:
    """Returns true if the result certainly has at most about WHOLE_BYTES_MAX."""
    if len(encoded) * DEPTH_MAX <= WHOLE_BYTES_MAX:
        return True
    containers = encoded.count(b"{") + encoded.count(b"[")
    lines = encoded.count(b",") + 2 * containers
    return len(encoded) + lines * 2 * min(containers, DEPTH_MAX) <= WHOLE_BYTES_MAX


def indent_whole(encoded: bytes, depth: int = 0) -> bytes:
    """Returns the indented value. `depth` is its level in an enclosing document. Check `has_small_result` first."""
    indented = orjson.dumps(orjson.loads(encoded), option=orjson.OPT_INDENT_2)
    return indented.replace(b"\n", _begin_line(depth)) if depth else indented


def indent_in_parts(encoded: bytes, depth: int = 0) -> Iterator[bytes]:
    """Yields the result of `indent_whole` in parts of about PART_BYTES. It never divides a string."""
    part = bytearray()
    for match in _TOKEN.finditer(encoded.replace(b"\\\\", _BACKSLASH).replace(b'\\"', _QUOTE)):
        token = match[0]
        if token == b",":
            part += token + _begin_line(depth)
        elif token == b":":
            part += b": "
        elif token in (b"{", b"["):
            depth += 1
            part += token + _begin_line(depth)
        elif token in (b"}", b"]"):
            depth -= 1
            part += _begin_line(depth) + token
        else:
            part += token
        if len(part) >= PART_BYTES:
            yield _pop(part)
    if part:
        yield _pop(part)


def _begin_line(depth: int) -> bytes:
    return b"\n" + b"  " * depth


def _pop(part: bytearray) -> bytes:
    restored = bytes(part).replace(_BACKSLASH, b"\\\\").replace(_QUOTE, b'\\"')
    part.clear()
    return restored
