"""HTTP/2 connections (RFC 9113) without sockets: received bytes become events, calls become bytes to send.

    receive(bytes) ─► frames ─► events          send_…() ─► output buffer ─► take_output() ─► bytes to write

gRPC, probes and the apiserver use them. Server push, priorities and upgrades from HTTP/1 are rejected or ignored. The
module `headers` decodes and encodes header blocks, and `sending` contains the methods that send.

Events are mutable dataclasses. Every call creates several, and creating a frozen one takes four times as long.

A connection error adds GOAWAY to the output, and `receive` returns ConnectionClosed. A stream error only resets the
stream.
"""

import struct
from dataclasses import dataclass

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.rpc import frames
from k8sfromscratch.core.protocols.rpc.frames import DATA, END_HEADERS, END_STREAM, HEAD, HEADERS, frame
from k8sfromscratch.core.protocols.rpc.headers import HeaderError, HeaderReader, Headers
from k8sfromscratch.core.protocols.rpc.sending import Sender, Stream

WINDOW_BYTES = 2**24
"""The flow-control window that we grant to a connection. It does not limit a fast link."""

_PLAIN = END_HEADERS | frames.PADDED | frames.PRIORITY_FLAG
"""A header block whose flags include only END_HEADERS of these is complete, without padding or priority."""


@record
class Limits:
    """What a connection accepts from its peer. The defaults are those of gRPC."""

    streams: int = 2**16
    """Further concurrent streams are refused, and the client may retry them. Each watch of etcd's clients uses one."""
    frame_bytes: int = 2**20
    header_bytes: int = 2**16
    excess_header_bytes: int = 0
    """Headers may exceed the announced limit by this much without a connection error. The caller must reject them."""
    stream_window_bytes: int = WINDOW_BYTES
    is_refilled: bool = True
    """If false, only `open_window` lets a stream receive more than its first window."""
    is_lingering: bool = False
    """If true, a stream whose response ends before its request stays open until the server calls `reset`."""
    cached_blocks: int = 256
    """The number of header blocks whose decoded form is kept."""


@dataclass(slots=True)
class HeadersReceived:
    """The first headers of a stream, or its trailers. `ended`: the peer finished the stream."""

    stream: int
    headers: Headers
    ended: bool
    size_bytes: int
    is_first: bool
    """Whether the headers have opened the stream."""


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


class _ConnectionError(Exception):
    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code = code


class Http2Connection(Sender):
    """One side of an HTTP/2 connection. Clients open streams, which have odd numbers. Servers only respond."""

    def __init__(self, *, client: bool, limits: Limits = Limits()) -> None:
        super().__init__(client=client, stream_window=limits.stream_window_bytes, is_lingering=limits.is_lingering)
        self._limits = limits
        self._buffer = bytearray()
        self._needed = 0
        """The buffer size from which on the first frame in it may be complete."""
        self._preface_missing = not client
        self._headers = HeaderReader(limits.header_bytes + limits.excess_header_bytes, limits.cached_blocks)
        self._received = 0
        self._block: tuple[int, int, bytearray] | None = None
        """An incomplete header block: stream, flags, bytes."""
        self.closed = False
        self.overhead = 0
        """The number of received frames that no request needs, such as pings, empty frames and refused streams."""
        settings = {
            frames.INITIAL_WINDOW_SIZE: limits.stream_window_bytes,
            frames.MAX_FRAME_SIZE: limits.frame_bytes,
            frames.MAX_CONCURRENT_STREAMS: limits.streams,
            frames.MAX_HEADER_LIST_SIZE: limits.header_bytes,
        }
        if client:
            settings[frames.ENABLE_PUSH] = 0
        self._out.append(frame(frames.SETTINGS, 0, 0, b"".join(struct.pack("!HL", *each) for each in settings.items())))
        increment = WINDOW_BYTES - frames.DEFAULT_WINDOW_BYTES
        self._out.append(frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!L", increment)))

    def open_window(self, stream: int, size_bytes: int) -> None:
        """Lets the peer send `size_bytes` from now on. Does nothing if the stream has ended, or if its window is larger."""
        state = self._streams.get(stream)
        if state is not None and not state.is_closed_there and size_bytes > state.receive_window:
            increment, state.receive_window = size_bytes - state.receive_window, size_bytes
            self._out.append(frame(frames.WINDOW_UPDATE, 0, stream, struct.pack("!L", increment)))

    @property
    def unfinished_bytes(self) -> int:
        """The size of the incomplete frame and of the incomplete header block."""
        return len(self._buffer) + (0 if self._block is None else len(self._block[2]))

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
            if not data.startswith(frames.PREFACE[:length]):
                raise _ConnectionError(frames.PROTOCOL_ERROR, "the client does not use HTTP/2")
            self._needed = len(frames.PREFACE)
            if length < len(frames.PREFACE):
                return 0
            self._preface_missing = False
            at = len(frames.PREFACE)
        self._needed = 9
        while length - at >= 9:
            high, low, kind, flags, stream = HEAD.unpack_from(data, at)
            size = (high << 8) | low
            if size > self._limits.frame_bytes:
                raise _ConnectionError(frames.FRAME_SIZE_ERROR, f"the frame is too large: {size} bytes")
            end = at + 9 + size
            if length < end:
                self._needed = 9 + size
                break
            payload = data[at + 9 : end]
            at = end
            stream &= 0x7FFFFFFF
            if self._block is not None and (kind != frames.CONTINUATION or stream != self._block[0]):
                raise _ConnectionError(frames.PROTOCOL_ERROR, "another frame interrupts a header block")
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
            self._out.append(frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!L", self._received)))
            self._received = 0
        state = self._streams.get(stream)
        if state is None or state.is_closed_there:
            if stream == 0 or (stream > self._last_peer_stream if not self._client else stream >= self._next_stream):
                raise _ConnectionError(frames.PROTOCOL_ERROR, f"data on the idle stream {stream}")
            self.overhead += not size
            return  # we closed the stream before the peer knew
        ended = bool(flags & END_STREAM)
        state.receive_window -= size
        if state.receive_window < 0:
            return self._fail_stream(stream, frames.FLOW_CONTROL_ERROR, events)
        if not ended:
            self.overhead += not size
            if self._limits.is_refilled and state.receive_window <= self._stream_window // 2:
                self.open_window(stream, self._stream_window)
        events.append(DataReceived(stream, _remove_padding(payload) if flags & frames.PADDED else payload, ended))
        if ended:
            self._close_there(stream, state)

    def _on_headers(self, stream: int, flags: int, payload: bytes, events: list[Event]) -> None:
        if flags & frames.PADDED:
            payload = _remove_padding(payload)
        if flags & frames.PRIORITY_FLAG:
            if len(payload) < 5:
                raise _ConnectionError(frames.FRAME_SIZE_ERROR, "the headers lack their priority fields")
            payload = payload[5:]
        if flags & END_HEADERS:
            self._on_header_block(stream, flags, payload, events)
        else:
            self._block = (stream, flags, bytearray(payload))

    def _on_header_block(self, stream: int, flags: int, block: bytes, events: list[Event]) -> None:
        try:
            headers, size_bytes = self._headers.read(block)
        except HeaderError as error:
            raise _ConnectionError(frames.COMPRESSION_ERROR, str(error)) from error
        state = self._streams.get(stream)
        ended, is_first = bool(flags & END_STREAM), state is None
        if state is None:
            if self._client:
                return  # we have canceled the stream
            if stream % 2 == 0 or stream <= self._last_peer_stream:
                if stream % 2 and stream:
                    self.overhead += 1
                    return
                raise _ConnectionError(frames.PROTOCOL_ERROR, f"a request on the invalid stream {stream}")
            self._last_peer_stream = stream
            if len(self._streams) >= self._limits.streams or self._last_accepted is not None:
                self.overhead += 1
                self._out.append(frame(frames.RST_STREAM, 0, stream, struct.pack("!L", frames.REFUSED_STREAM)))
                return
            state = self._streams[stream] = Stream(self._initial_send_window, self._stream_window)
        elif state.is_closed_there:
            return self._fail_stream(stream, frames.STREAM_CLOSED, events)
        events.append(HeadersReceived(stream, headers, ended, size_bytes, is_first))
        if ended:
            self._close_there(stream, state)

    def _on_other(self, kind: int, stream: int, flags: int, payload: bytes, events: list[Event]) -> None:
        if kind != frames.WINDOW_UPDATE and kind != frames.RST_STREAM:
            self.overhead += 1
        if kind == frames.CONTINUATION:
            if self._block is None:
                raise _ConnectionError(frames.PROTOCOL_ERROR, "CONTINUATION without a header block")
            self._block[2].extend(payload)
            if len(self._block[2]) > self._limits.header_bytes + self._limits.excess_header_bytes:
                raise _ConnectionError(frames.ENHANCE_YOUR_CALM, "the header block is too large")
            if flags & END_HEADERS:
                started, first_flags, block = self._block
                self._block = None
                self._on_header_block(started, first_flags, bytes(block), events)
        elif kind in (frames.SETTINGS, frames.PING, frames.GOAWAY) and stream:
            raise _ConnectionError(frames.PROTOCOL_ERROR, "frames.SETTINGS, PING or GOAWAY on a stream")
        elif kind == frames.SETTINGS:
            if not flags & frames.ACK:
                self._on_settings(payload)
        elif kind == frames.WINDOW_UPDATE:
            self._on_window(stream, payload, events)
        elif kind == frames.PING:
            if len(payload) != 8:
                raise _ConnectionError(frames.FRAME_SIZE_ERROR, "PING must have 8 bytes")
            if flags & frames.ACK:
                events.append(PingAcknowledged(payload))
            else:
                self._out.append(frame(frames.PING, frames.ACK, 0, payload))
        elif kind == frames.RST_STREAM:
            if len(payload) != 4 or stream == 0:
                raise _ConnectionError(frames.PROTOCOL_ERROR, "RST_STREAM is malformed")
            self._blocked.pop(stream, None)
            self.unsent_bytes -= self.pending_bytes(stream)
            if self._streams.pop(stream, None) is not None:
                events.append(StreamReset(stream, struct.unpack("!L", payload)[0]))
        elif kind == frames.GOAWAY:
            if len(payload) < 8:
                raise _ConnectionError(frames.FRAME_SIZE_ERROR, "GOAWAY must have at least 8 bytes")
            last, code = struct.unpack_from("!LL", payload)
            events.append(ConnectionClosed(code, last & 0x7FFFFFFF, payload[8:200].decode(errors="replace")))
        elif kind == frames.PUSH_PROMISE:
            raise _ConnectionError(frames.PROTOCOL_ERROR, "server push is not supported")

    def _on_settings(self, payload: bytes) -> None:
        if len(payload) % 6:
            raise _ConnectionError(frames.FRAME_SIZE_ERROR, "each setting must have 6 bytes")
        for name, value in dict(struct.iter_unpack("!HL", payload)).items():  # a repeated setting counts once
            if name == frames.INITIAL_WINDOW_SIZE:
                if value > frames.WINDOW_MAX_BYTES:
                    raise _ConnectionError(frames.FLOW_CONTROL_ERROR, "the initial window size is too large")
                for state in self._streams.values():
                    state.send_window += value - self._initial_send_window
                self._initial_send_window = value
            elif name == frames.MAX_FRAME_SIZE:
                if not frames.DEFAULT_FRAME_BYTES <= value <= 16777215:
                    raise _ConnectionError(frames.PROTOCOL_ERROR, "the maximum frame size is out of range")
                self._peer_frame_max = value
        self._out.append(frame(frames.SETTINGS, frames.ACK, 0))
        self._drain_all()

    def _on_window(self, stream: int, payload: bytes, events: list[Event]) -> None:
        if len(payload) != 4:
            raise _ConnectionError(frames.FRAME_SIZE_ERROR, "WINDOW_UPDATE must have 4 bytes")
        increment = struct.unpack("!L", payload)[0] & 0x7FFFFFFF
        if stream == 0:
            self._send_window += increment
            if increment == 0 or self._send_window > frames.WINDOW_MAX_BYTES:
                raise _ConnectionError(frames.FLOW_CONTROL_ERROR, "the window update is out of range")
            if self._blocked:
                self._drain_all()
            return
        state = self._streams.get(stream)
        if state is not None:
            state.send_window += increment
            if increment == 0 or state.send_window > frames.WINDOW_MAX_BYTES:
                self._fail_stream(stream, frames.FLOW_CONTROL_ERROR if increment else frames.PROTOCOL_ERROR, events)
            elif state.unsent is not None:
                self._drain(stream, state)

    def _fail_stream(self, stream: int, code: int, events: list[Event]) -> None:
        self.overhead += 1
        self.reset(stream, code)
        events.append(StreamReset(stream, code))

    def _close_there(self, stream: int, state: Stream) -> None:
        state.is_closed_there = True
        if state.is_closed_here or self._client:
            self._streams.pop(stream, None)


def _remove_padding(payload: bytes) -> bytes:
    padding = payload[0] if payload else 0
    if padding >= len(payload):
        raise _ConnectionError(frames.PROTOCOL_ERROR, "the padding is longer than the payload")
    return payload[1 : len(payload) - padding]
