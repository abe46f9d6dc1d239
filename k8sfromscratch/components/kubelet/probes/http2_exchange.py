"""The request and the response of an HTTPS probe whose server has chosen HTTP/2.

`core.protocols.rpc.http2` handles the frames. `http_get` connects, limits the time and follows redirects.
"""

import asyncio
import re
from collections import deque
from collections.abc import Sequence

from k8sfromscratch.components.kubelet.probes.http_response import BODY_BYTES_MAX, LINES_BYTES_MAX
from k8sfromscratch.core.protocols.rpc import http2
from k8sfromscratch.core.protocols.rpc.frames import DEFAULT_FRAME_BYTES, DEFAULT_WINDOW_BYTES
from k8sfromscratch.core.protocols.rpc.headers import MALFORMED, encode_headers, header

RECEIVED_BYTES_MAX = 2 * LINES_BYTES_MAX
"""For all frames together. The largest headers and the beginning of the body fit, but endless pings do not."""
BYTES_PER_TURN = 4096
"""After these bytes, other tasks can run."""
_LIMITS = http2.Limits(
    frame_bytes=DEFAULT_FRAME_BYTES,
    header_bytes=LINES_BYTES_MAX,
    stream_window_bytes=DEFAULT_WINDOW_BYTES,
    cached_blocks=0,
)


class Http2Exchange:
    """Call `read_head`, then `read_body`. Both raise OSError, EOFError, or ValueError for a malformed response."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: Sequence[tuple[str, str]]
    ) -> None:
        self._reader, self._writer = reader, writer
        self._connection = http2.Http2Connection(client=True, limits=_LIMITS)
        self._stream = self._connection.open_stream(encode_headers(request), end=True)
        self._events: deque[http2.Event] = deque()
        self._received_bytes = 0
        self._has_ended = False
        self._length: int | None = None

    async def read_head(self) -> tuple[int, str]:
        """Sends the request. Returns the status and the header Location. Skips interim responses."""
        while not self._has_ended and isinstance(part := await self._read_part(), http2.HeadersReceived):
            status, length = header(part.headers, ":status"), header(part.headers, "content-length")
            if MALFORMED in part.headers or not re.fullmatch("[0-9]{3}", status):
                break
            if not status.startswith("1"):
                self._length = int(length) if re.fullmatch("[0-9]{1,19}", length) else None
                return int(status), header(part.headers, "location")
        raise ValueError("http2: malformed response from server")

    async def read_body(self) -> bytes:
        """Returns the first BODY_BYTES_MAX."""
        body = bytearray()
        while not self._has_ended and len(body) < BODY_BYTES_MAX:
            if isinstance(part := await self._read_part(), http2.DataReceived):
                body += part.data[: BODY_BYTES_MAX - len(body)]
        if self._length is not None and len(body) != min(self._length, BODY_BYTES_MAX):
            raise ValueError(f"http2: the body does not have the Content-Length {self._length}")
        return bytes(body)

    async def _read_part(self) -> http2.HeadersReceived | http2.DataReceived:
        """Returns the next headers or data. A server that sends GOAWAY still answers the streams that it has accepted."""
        while True:
            while not self._events:
                await self._exchange_bytes()
            match event := self._events.popleft():
                case http2.HeadersReceived() | http2.DataReceived():
                    self._has_ended = event.ended
                    return event
                case http2.StreamReset():
                    raise ConnectionError(f"http2: stream error with code {event.code}")
                case http2.ConnectionClosed() if event.last_stream < self._stream:
                    raise ConnectionError(f"http2: connection closed with code {event.code}: {event.reason}")

    async def _exchange_bytes(self) -> None:
        if self._received_bytes > RECEIVED_BYTES_MAX:
            raise ValueError(f"http2: server response exceeded {RECEIVED_BYTES_MAX} bytes")
        if self._connection.has_output and not self._writer.is_closing():
            self._writer.write(self._connection.take_output())
        if not (data := await self._reader.read(BYTES_PER_TURN)):
            raise EOFError("unexpected EOF")
        self._received_bytes += len(data)
        self._events += self._connection.receive(data)
        await asyncio.sleep(0)
