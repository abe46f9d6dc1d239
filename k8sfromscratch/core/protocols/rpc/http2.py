"""HTTP/2 connections (RFC 9113) for gRPC, without sockets: received bytes become events, calls become bytes to send.

    receive(bytes) ─► frames ─► events          send_…() ─► output buffer ─► take_output() ─► bytes to write

Features that gRPC does not use are rejected or ignored: server push, priorities and upgrades from HTTP/1. The module
`headers` decodes and encodes header blocks.

Events are mutable dataclasses. Every call creates several, and creating a frozen one takes four times as long.

A connection error adds GOAWAY to the output, and `receive` returns ConnectionClosed. A stream error only resets the
stream.
"""

import struct
from collections import deque
from dataclasses import dataclass, field

from k8sfromscratch.core.protocols.rpc.headers import HeaderError, HeaderReader, Headers

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS, PADDED, PRIORITY_FLAG = 0x1, 0x1, 0x4, 0x8, 0x20

NO_ERROR, PROTOCOL_ERROR, INTERNAL_ERROR, FLOW_CONTROL_ERROR = 0x0, 0x1, 0x2, 0x3
STREAM_CLOSED, FRAME_SIZE_ERROR, REFUSED_STREAM, CANCEL, COMPRESSION_ERROR, ENHANCE_YOUR_CALM = (
    0x5,
    0x6,
    0x7,
    0x8,
    0x9,
    0xB,
)

FRAME_MAX_BYTES = 2**20
"""The largest frame that we accept."""
WINDOW_BYTES = 2**24
"""The flow-control window that we grant per stream and per connection. It does not limit a fast link, and it limits
the memory for received data.
"""
HEADER_BLOCK_MAX_BYTES = 2**16
STREAMS_MAX = 2**16
"""The number of concurrent streams that we accept. Each watch of our own clients uses one. Further streams are
refused, and the client may retry them.
"""
STREAM_NUMBER_MAX = 2**31 - 1


_HEAD = struct.Struct("!HBBBL")
_PLAIN = END_HEADERS | PADDED | PRIORITY_FLAG
"""A header block whose flags include only END_HEADERS of these is complete, without padding or priority."""


@dataclass(slots=True)
class HeadersReceived:
    """The first headers of a stream, or its trailers. `ended`: the peer finished the stream."""

    stream: int
    headers: Headers
    ended: bool


@dataclass(slots=True)
class DataReceived:
    stream: int
    data: bytes
    ended: bool


@dataclass(slots=True)
class StreamReset:
    stream: int
    code: int


@dataclass(slots=True)
class ConnectionClosed:
    """The connection reads no more data. `code` 0 means an orderly GOAWAY. `last_stream` is the last stream that the
    peer processed.
    """

    code: int
    last_stream: int
    reason: str


@dataclass(slots=True)
class PingAcknowledged:
    payload: bytes


Event = HeadersReceived | DataReceived | StreamReset | ConnectionClosed | PingAcknowledged


@dataclass(slots=True)
class _Unsent:
    """Data that waits for the peer's flow-control window (`size` bytes), followed by the end of the stream or by
    `end_block`, the trailers.
    """

    chunks: deque[memoryview] = field(default_factory=deque)
    size: int = 0
    end_after: bool = False
    end_block: bytes | None = None


class _Stream:
    """The state of one stream. Most streams need no queue, so `unsent` is created on demand."""

    __slots__ = ("is_closed_here", "is_closed_there", "received", "send_window", "unsent")

    def __init__(self, send_window: int) -> None:
        self.send_window, self.received = send_window, 0
        self.unsent: _Unsent | None = None
        self.is_closed_here = self.is_closed_there = False


class _ConnectionError(Exception):
    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code = code


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    size = len(payload)
    return _HEAD.pack(size >> 8, size & 0xFF, kind, flags, stream) + payload


class Http2Connection:
    """One side of an HTTP/2 connection. Clients open streams, which have odd numbers. Servers only respond."""

    def __init__(self, *, client: bool) -> None:
        self._client = client
        self._buffer = bytearray()
        self._needed = 0
        """The buffer size from which on the first frame in it may be complete."""
        self._preface_missing = not client
        self._headers = HeaderReader(HEADER_BLOCK_MAX_BYTES)
        self._streams: dict[int, _Stream] = {}
        self._next_stream = 1
        self._last_peer_stream = 0
        self._send_window = 65535
        self._initial_send_window = 65535
        self._peer_frame_max = 16384
        self._received = 0
        self._block: tuple[int, int, bytearray] | None = None
        """An incomplete header block: stream, flags, bytes."""
        self._blocked: dict[int, None] = {}
        """Streams with unsent data, in the order in which they began to wait."""
        self.unsent_bytes = 0
        """The data of all streams that waits for the peer's flow-control windows. Only a server's value is exact."""
        self.closed = False
        self._out: list[bytes | memoryview] = [PREFACE] if client else []
        self._out.append(
            frame(SETTINGS, 0, 0, struct.pack("!HLHLHL", 0x4, WINDOW_BYTES, 0x5, FRAME_MAX_BYTES, 0x3, STREAMS_MAX))
        )
        self._out.append(frame(WINDOW_UPDATE, 0, 0, struct.pack("!L", WINDOW_BYTES - 65535)))

    # Sending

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
        self._streams[stream] = _Stream(self._initial_send_window)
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
            _HEAD.pack(0, len(block), HEADERS, END_HEADERS, stream),
            block,
            _HEAD.pack(size >> 8, size & 0xFF, DATA, 0, stream),
            data,
            _HEAD.pack(0, len(trailers), HEADERS, END_HEADERS | END_STREAM, stream),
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

    def send_data(self, stream: int, data: bytes, *, end: bool = False) -> None:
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
            self._out.append(_HEAD.pack(size >> 8, size & 0xFF, DATA, END_STREAM if end else 0, stream))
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
        self._out.append(frame(GOAWAY, 0, 0, struct.pack("!LL", self._last_peer_stream, code) + reason.encode()))

    @property
    def open_streams(self) -> int:
        return len(self._streams)

    @property
    def unfinished_bytes(self) -> int:
        """The received part of the next frame."""
        return len(self._buffer)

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

    # Receiving

    def receive(self, data: bytes) -> list[Event]:
        """Processes received bytes and returns the events that they complete, in order."""
        if self.closed:
            return []
        events: list[Event] = []
        if self._buffer:
            self._buffer += data
            if len(self._buffer) < self._needed:
                return []
            data = bytes(self._buffer)
            self._buffer.clear()
        try:
            self._buffer += data[self._read_frames(data, events) :]
        except _ConnectionError as error:
            self.go_away(error.code, str(error))
            self.closed = True
            events.append(ConnectionClosed(error.code, self._last_peer_stream, str(error)))
        return events

    def _read_frames(self, data: bytes, events: list[Event]) -> int:
        """Processes all complete frames and returns how many bytes they have."""
        at, length = 0, len(data)
        if self._preface_missing:
            if not data.startswith(PREFACE[:length]):
                raise _ConnectionError(PROTOCOL_ERROR, "the client does not use HTTP/2")
            self._needed = len(PREFACE)
            if length < len(PREFACE):
                return 0
            self._preface_missing = False
            at = len(PREFACE)
        self._needed = 9
        while length - at >= 9:
            high, low, kind, flags, stream = _HEAD.unpack_from(data, at)
            size = (high << 8) | low
            if size > FRAME_MAX_BYTES:
                raise _ConnectionError(FRAME_SIZE_ERROR, f"the frame is too large: {size} bytes")
            end = at + 9 + size
            if length < end:
                self._needed = 9 + size
                break
            payload = data[at + 9 : end]
            at = end
            stream &= 0x7FFFFFFF
            if self._block is not None and (kind != CONTINUATION or stream != self._block[0]):
                raise _ConnectionError(PROTOCOL_ERROR, "another frame interrupts a header block")
            if kind == DATA:
                self._on_data(stream, flags, payload, events)
            elif kind == HEADERS and flags & _PLAIN == END_HEADERS:
                self._on_header_block(stream, flags, payload, events)
            elif kind == HEADERS:
                self._on_headers(stream, flags, payload, events)
            else:
                self._on_other(kind, stream, flags, payload, events)
        return at

    def _on_data(self, stream: int, flags: int, payload: bytes, events: list[Event]) -> None:
        size = len(payload)
        self._received += size
        if self._received >= WINDOW_BYTES // 2:
            self._out.append(frame(WINDOW_UPDATE, 0, 0, struct.pack("!L", self._received)))
            self._received = 0
        state = self._streams.get(stream)
        if state is None or state.is_closed_there:
            if stream == 0 or (stream > self._last_peer_stream if not self._client else stream >= self._next_stream):
                raise _ConnectionError(PROTOCOL_ERROR, f"data on the idle stream {stream}")
            return  # we closed the stream before the peer knew
        ended = bool(flags & END_STREAM)
        if not ended:
            state.received += size
            if state.received >= WINDOW_BYTES // 2:
                self._out.append(frame(WINDOW_UPDATE, 0, stream, struct.pack("!L", state.received)))
                state.received = 0
        events.append(DataReceived(stream, _remove_padding(payload) if flags & PADDED else payload, ended))
        if ended:
            self._close_there(stream, state)

    def _on_headers(self, stream: int, flags: int, payload: bytes, events: list[Event]) -> None:
        if flags & PADDED:
            payload = _remove_padding(payload)
        if flags & PRIORITY_FLAG:
            if len(payload) < 5:
                raise _ConnectionError(FRAME_SIZE_ERROR, "the headers lack their priority fields")
            payload = payload[5:]
        if flags & END_HEADERS:
            self._on_header_block(stream, flags, payload, events)
        else:
            self._block = (stream, flags, bytearray(payload))

    def _on_header_block(self, stream: int, flags: int, block: bytes, events: list[Event]) -> None:
        try:
            headers = self._headers.read(block)
        except HeaderError as error:
            raise _ConnectionError(COMPRESSION_ERROR, str(error)) from error
        state = self._streams.get(stream)
        ended = bool(flags & END_STREAM)
        if state is None:
            if self._client:
                return  # we have canceled the stream
            if stream % 2 == 0 or stream <= self._last_peer_stream:
                if stream % 2 and stream:
                    return
                raise _ConnectionError(PROTOCOL_ERROR, f"a request on the invalid stream {stream}")
            self._last_peer_stream = stream
            if len(self._streams) >= STREAMS_MAX:
                self._out.append(frame(RST_STREAM, 0, stream, struct.pack("!L", REFUSED_STREAM)))
                return
            state = self._streams[stream] = _Stream(self._initial_send_window)
        events.append(HeadersReceived(stream, headers, ended))
        if ended:
            self._close_there(stream, state)

    def _on_other(self, kind: int, stream: int, flags: int, payload: bytes, events: list[Event]) -> None:
        if kind == CONTINUATION:
            if self._block is None:
                raise _ConnectionError(PROTOCOL_ERROR, "CONTINUATION without a header block")
            self._block[2].extend(payload)
            if len(self._block[2]) > HEADER_BLOCK_MAX_BYTES:
                raise _ConnectionError(ENHANCE_YOUR_CALM, "the header block is too large")
            if flags & END_HEADERS:
                started, first_flags, block = self._block
                self._block = None
                self._on_header_block(started, first_flags, bytes(block), events)
        elif kind in (SETTINGS, PING, GOAWAY) and stream:
            raise _ConnectionError(PROTOCOL_ERROR, "SETTINGS, PING or GOAWAY on a stream")
        elif kind == SETTINGS:
            if not flags & ACK:
                self._on_settings(payload)
        elif kind == WINDOW_UPDATE:
            self._on_window(stream, payload)
        elif kind == PING:
            if len(payload) != 8:
                raise _ConnectionError(FRAME_SIZE_ERROR, "PING must have 8 bytes")
            if flags & ACK:
                events.append(PingAcknowledged(payload))
            else:
                self._out.append(frame(PING, ACK, 0, payload))
        elif kind == RST_STREAM:
            if len(payload) != 4 or stream == 0:
                raise _ConnectionError(PROTOCOL_ERROR, "RST_STREAM is malformed")
            self.unsent_bytes -= self.pending_bytes(stream)
            self._blocked.pop(stream, None)
            if self._streams.pop(stream, None) is not None:
                events.append(StreamReset(stream, struct.unpack("!L", payload)[0]))
        elif kind == GOAWAY:
            if len(payload) < 8:
                raise _ConnectionError(FRAME_SIZE_ERROR, "GOAWAY must have at least 8 bytes")
            last, code = struct.unpack_from("!LL", payload)
            events.append(ConnectionClosed(code, last & 0x7FFFFFFF, payload[8:200].decode(errors="replace")))
        elif kind == PUSH_PROMISE:
            raise _ConnectionError(PROTOCOL_ERROR, "server push is not supported")

    def _on_settings(self, payload: bytes) -> None:
        if len(payload) % 6:
            raise _ConnectionError(FRAME_SIZE_ERROR, "each setting must have 6 bytes")
        for name, value in struct.iter_unpack("!HL", payload):
            if name == 0x4:
                if value > 0x7FFFFFFF:
                    raise _ConnectionError(FLOW_CONTROL_ERROR, "the initial window size is too large")
                for state in self._streams.values():
                    state.send_window += value - self._initial_send_window
                self._initial_send_window = value
            elif name == 0x5:
                if not 16384 <= value <= 16777215:
                    raise _ConnectionError(PROTOCOL_ERROR, "the maximum frame size is out of range")
                self._peer_frame_max = value
        self._out.append(frame(SETTINGS, ACK, 0))
        self._drain_all()

    def _on_window(self, stream: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise _ConnectionError(FRAME_SIZE_ERROR, "WINDOW_UPDATE must have 4 bytes")
        increment = struct.unpack("!L", payload)[0] & 0x7FFFFFFF
        if stream == 0:
            self._send_window += increment
            if increment == 0 or self._send_window > 0x7FFFFFFF:
                raise _ConnectionError(FLOW_CONTROL_ERROR, "the window update is out of range")
            if self._blocked:
                self._drain_all()
            return
        state = self._streams.get(stream)
        if state is not None:
            state.send_window += increment
            if state.unsent is not None:
                self._drain(stream, state)

    def _drain_all(self) -> None:
        for stream in list(self._blocked):
            state = self._streams.get(stream)
            if state is None:
                self._blocked.pop(stream, None)
            else:
                self._drain(stream, state)

    def _drain(self, stream: int, state: _Stream) -> None:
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
            self._out.append(_HEAD.pack(size >> 8, size & 0xFF, DATA, END_STREAM if last else 0, stream))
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

    def _close_here(self, stream: int, state: _Stream) -> None:
        state.is_closed_here = True
        if state.is_closed_there:
            self._streams.pop(stream, None)
        elif not self._client:
            # The response is complete, but the request is not: we do not need the rest (RFC 9113 §8.1).
            self._streams.pop(stream, None)
            self._out.append(frame(RST_STREAM, 0, stream, struct.pack("!L", NO_ERROR)))

    def _close_there(self, stream: int, state: _Stream) -> None:
        state.is_closed_there = True
        if state.is_closed_here or self._client:
            self._streams.pop(stream, None)


def _remove_padding(payload: bytes) -> bytes:
    padding = payload[0] if payload else 0
    if padding >= len(payload):
        raise _ConnectionError(PROTOCOL_ERROR, "the padding is longer than the payload")
    return payload[1 : len(payload) - padding]
