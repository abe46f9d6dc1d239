"""Decodes the answers of an apiserver. Whatever it sends, the result is a value, an ApiError or a TransportError."""

from collections.abc import AsyncIterator, Callable
from typing import Any

import orjson

from k8sfromscratch.api import shapes
from k8sfromscratch.api.errors import ApiError, from_status
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.long_work import Pace

LINES_PER_TURN = 200
"""An informer needs about 15 ms for so many events."""
LINE_MAX_BYTES = 16 * 1024 * 1024
"""Limit for one watch event. A longer line means that the stream is not a watch."""

_EVENTS: dict[str, shapes.Shape] = {
    **dict.fromkeys(("ADDED", "MODIFIED", "DELETED"), shapes.OBJECT),
    "BOOKMARK": shapes.BOOKMARK,
    "ERROR": shapes.STATUS,
}


def decode_error(status: int, body: bytes) -> ApiError:
    """Returns the error of a failed request. A body that is not a Status becomes the message."""
    try:
        parsed = orjson.loads(body)
    except orjson.JSONDecodeError:
        parsed = None
    if not shapes.find_mismatch(parsed, shapes.STATUS) and parsed.get("kind") == "Status":
        return from_status(parsed, status)
    return from_status({"message": body[:500].decode(errors="replace").strip()}, status)


def decode_object(body: bytes, shape: shapes.Shape, decode: Callable[[bytes], Any] = orjson.loads) -> Object:
    """Returns the JSON object of a successful request. Raises TransportError if it lacks the shape."""
    try:
        decoded: Object = decode(body)
    except orjson.JSONDecodeError as error:
        raise TransportError(f"the server's response is not JSON: {body[:100]!r}") from error
    if mismatch := shapes.find_mismatch(decoded, shape):
        raise TransportError(f"the server's response{mismatch}: {body[:100]!r}")
    return decoded


def decode_event(line: bytes, decode: Callable[[bytes], Any]) -> tuple[str, Object]:
    """Returns the type and the object of a watch event. Raises the ApiError of an ERROR event, or TransportError."""
    event = decode_object(line, dict, decode)
    kind = event.get("type")
    if not isinstance(kind, str) or kind not in _EVENTS or shapes.find_mismatch(event.get("object"), _EVENTS[kind]):
        raise TransportError(f"not a watch event: {line[:100]!r}")
    if kind == "ERROR":
        raise from_status(event["object"], 500)
    return kind, event["object"]


async def split_lines(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yields the lines that are not empty, and lets other tasks run within a backlog. Raises TransportError."""
    rest = bytearray()
    async for chunk in chunks:
        *lines, last = chunk.split(b"\n")
        if lines and rest:
            lines[0], rest = b"".join((rest, lines[0])), bytearray()
        rest += last
        for number, line in enumerate(lines, 1):
            if number % LINES_PER_TURN == 0:
                await Pace().pause()
            if line:
                yield line
        if len(rest) > LINE_MAX_BYTES:
            raise TransportError(f"a watch event is longer than {LINE_MAX_BYTES} bytes")
