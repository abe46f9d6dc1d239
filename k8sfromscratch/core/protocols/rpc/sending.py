"""The sending half of an HTTP/2 connection: its streams, the peer's flow-control windows, and the output buffer.

Data that exceeds a window waits in its stream, so other streams continue. `http2` adds the receiving half.
"""

import struct
from collections import deque
from dataclasses import dataclass, field

from k8sfromscratch.core.protocols.rpc.frames import (
    CANCEL,
    CONTINUATION,
    DATA,
    DEFAULT_FRAME_BYTES,
    DEFAULT_WINDOW_BYTES,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEAD,
    HEADERS,
    NO_ERROR,
    PING,
    PREFACE,
    RST_STREAM,
    STREAM_NUMBER_MAX,
    frame,
)


@dataclass(slots=True)
class _Unsent:
    """Data that waits for the peer's flow-control window (`size` bytes), followed by the end of the stream or by
    `end_block`, the trailers.
    """

    chunks: deque[memoryview] = field(default_factory=deque)
    size: int = 0
    end_after: bool = False
    end_block: bytes | None = None


class Stream:
    """The state of one stream. Most streams need no queue, so `unsent` is created on demand."""

    __slots__ = ("is_closed_here", "is_closed_there", "receive_window", "send_window", "unsent")

    def __init__(self, send_window: int, receive_window: int) -> None:
        self.send_window, self.receive_window = send_window, receive_window
        self.unsent: _Unsent | None = None
        self.is_closed_here = self.is_closed_there = False


class Sender:
    """Converts calls to frames. `stream_window` is the flow-control window that the peer has for each new stream."""

    def __init__(self, *, client: bool, stream_window: int, is_lingering: bool) -> None:
        self._client, self._stream_window, self._is_lingering = client, stream_window, is_lingering
        self._streams: dict[int, Stream] = {}
        self._next_stream = 1
        self._last_peer_stream = 0
        self._last_accepted: int | None = None
        """The last stream that our GOAWAY names, or None before it."""
        self._send_window = self._initial_send_window = DEFAULT_WINDOW_BYTES
        self._peer_frame_max = DEFAULT_FRAME_BYTES
        self._blocked: dict[int, None] = {}
        """Streams with unsent data, in the order in which they began to wait."""
        self.unsent_bytes = 0
        """The data of all streams that waits for the peer's flow-control windows. Only a server's value is exact."""
        self._out: list[bytes | memoryview] = [PREFACE] if client else []

    def take_output(self) -> bytes:
        """Returns and clears the output buffer. Empty if there is nothing to write."""
        if not self._out:
            return b""
        data = b"".join(self._out)
        self._out.clear()
        return data

    @property
    def has_output(self) -> bool:
        return bool(self._out)

    def open_stream(self, block: bytes, *, end: bool = False) -> int:
        """Client: opens a stream with this header block and returns its number."""
        stream = self._next_stream
        self._next_stream += 2
        self._streams[stream] = Stream(self._initial_send_window, self._stream_window)
        self._send_block(stream, block, END_STREAM if end else 0)
        return stream

    @property
    def is_exhausted(self) -> bool:
        """Client: whether all stream numbers are used (RFC 9113 §5.1.1), so that a new connection is needed."""
        return self._next_stream > STREAM_NUMBER_MAX

    def respond(self, stream: int, block: bytes, data: bytes, trailers: bytes) -> None:
        """Sends a complete response. If the flow-control windows allow it, its three frames are written at once."""
        state, size = self._streams.get(stream), len(data)
        if state is None or state.is_closed_here:
            return
        if (
            state.unsent is not None
            or size > state.send_window
            or size > self._send_window
            or size > self._peer_frame_max
        ):
            self.send_headers(stream, block)
            self.send_data(stream, data)
            self.send_headers(stream, trailers, end=True)
            return
        self._send_window -= size
        self._out += (
            HEAD.pack(0, len(block), HEADERS, END_HEADERS, stream),
            block,
            HEAD.pack(size >> 8, size & 0xFF, DATA, 0, stream),
            data,
            HEAD.pack(0, len(trailers), HEADERS, END_HEADERS | END_STREAM, stream),
            trailers,
        )
        if state.is_closed_there:
            del self._streams[stream]
        else:
            self._close_here(stream, state)

    def send_headers(self, stream: int, block: bytes, *, end: bool = False) -> None:
        """Sends headers or trailers. Trailers wait for unsent data. Does nothing if the stream is closed."""
        state = self._streams.get(stream)
        if state is None or state.is_closed_here:
            return
        if end and state.unsent is not None:
            state.unsent.end_block = block
            return
        self._send_block(stream, block, END_STREAM if end else 0)
        if end:
            self._close_here(stream, state)

    def send_data(self, stream: int, data: bytes | memoryview, *, end: bool = False) -> None:
        state = self._streams.get(stream)
        if state is None or state.is_closed_here:
            return
        size = len(data)
        if (
            state.unsent is None
            and size <= state.send_window
            and size <= self._send_window
            and size <= self._peer_frame_max
        ):
            state.send_window -= size
            self._send_window -= size
            self._out.append(HEAD.pack(size >> 8, size & 0xFF, DATA, END_STREAM if end else 0, stream))
            self._out.append(data)
            if end:
                self._close_here(stream, state)
            return
        unsent = state.unsent
        if unsent is None:
            unsent = state.unsent = _Unsent()
        if data:
            unsent.chunks.append(memoryview(data))
            unsent.size += size
            self.unsent_bytes += size
        unsent.end_after = end
        self._blocked[stream] = None
        self._drain(stream, state)

    def count_sendable(self, stream: int) -> int:
        """Returns how many bytes the flow-control windows allow now. The result can be negative (RFC 9113 §6.9.2)."""
        state = self._streams.get(stream)
        if state is None:
            return 0
        return state.send_window if state.send_window < self._send_window else self._send_window

    def pending_bytes(self, stream: int) -> int:
        """Returns how many bytes wait for the peer's flow-control window. Producers use it to slow down."""
        state = self._streams.get(stream)
        return state.unsent.size if state is not None and state.unsent is not None else 0

    def reset(self, stream: int, code: int = CANCEL) -> None:
        self.unsent_bytes -= self.pending_bytes(stream)
        if self._streams.pop(stream, None) is not None:
            self._blocked.pop(stream, None)
            self._out.append(frame(RST_STREAM, 0, stream, struct.pack("!L", code)))

    def ping(self, payload: bytes) -> None:
        self._out.append(frame(PING, 0, 0, payload))

    def go_away(self, code: int = NO_ERROR, reason: str = "") -> None:
        """Sends GOAWAY. The open streams continue, and a server refuses new ones."""
        if self._last_accepted is None:
            self._last_accepted = self._last_peer_stream
        self._out.append(frame(GOAWAY, 0, 0, struct.pack("!LL", self._last_accepted, code) + reason.encode()))

    @property
    def open_streams(self) -> int:
        return len(self._streams)

    def _send_block(self, stream: int, block: bytes, flags: int) -> None:
        """Sends a header block. If it exceeds the peer's frame size, the rest follows in CONTINUATION frames."""
        most = self._peer_frame_max
        if len(block) <= most:
            self._out.append(frame(HEADERS, END_HEADERS | flags, stream, block))
            return
        self._out.append(frame(HEADERS, flags, stream, block[:most]))
        for at in range(most, len(block), most):
            self._out.append(
                frame(CONTINUATION, END_HEADERS if at + most >= len(block) else 0, stream, block[at : at + most])
            )

    def _drain_all(self) -> None:
        for stream in list(self._blocked):
            state = self._streams.get(stream)
            if state is None:
                self._blocked.pop(stream, None)
            else:
                self._drain(stream, state)

    def _drain(self, stream: int, state: Stream) -> None:
        """Sends as much of the waiting data as the flow-control windows allow."""
        unsent = state.unsent
        if unsent is None:
            self._blocked.pop(stream, None)
            return
        chunks = unsent.chunks
        while chunks:
            head = chunks[0]
            size = min(len(head), state.send_window, self._send_window, self._peer_frame_max)
            if size <= 0:
                return
            if size == len(head):
                chunks.popleft()
            else:
                chunks[0] = head[size:]
            unsent.size -= size
            self.unsent_bytes -= size
            last = unsent.end_after and not chunks
            state.send_window -= size
            self._send_window -= size
            self._out.append(HEAD.pack(size >> 8, size & 0xFF, DATA, END_STREAM if last else 0, stream))
            self._out.append(head[:size])
            if last:
                self._close_here(stream, state)
        self._blocked.pop(stream, None)
        state.unsent = None
        if unsent.end_after and not state.is_closed_here:
            self._out.append(frame(DATA, END_STREAM, stream))
            self._close_here(stream, state)
        elif unsent.end_block is not None and not state.is_closed_here:
            self._send_block(stream, unsent.end_block, END_STREAM)
            self._close_here(stream, state)

    def _close_here(self, stream: int, state: Stream) -> None:
        state.is_closed_here = True
        if state.is_closed_there:
            self._streams.pop(stream, None)
        elif not self._client and not self._is_lingering:
            # The response is complete, but the request is not: we do not need the rest (RFC 9113 §8.1).
            self._streams.pop(stream, None)
            self._out.append(frame(RST_STREAM, 0, stream, struct.pack("!L", NO_ERROR)))
