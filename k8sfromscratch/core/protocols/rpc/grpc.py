"""The gRPC protocol over HTTP/2 (PROTOCOL-HTTP2.md) for servers and clients, without sockets.

    server   receive(bytes) ─► Request (a whole unary call)                  reply / finish ─► bytes
                           ─► CallStarted, Message, HalfClosed, Cancelled   send / finish ─► bytes
    client   call / send / half_close / cancel ─► bytes                     receive(bytes) ─► Message, Finished, Disconnected

Most calls are unary: one request in one frame, one response. The server returns such a call as a single event, caches
the meaning of its headers, and copies bytes into a buffer only if the request arrives in several frames.

Each message consists of a flag byte, four bytes of length, and the data. We announce no compression, so compressed
messages are rejected with UNIMPLEMENTED.
"""

import re
from collections.abc import Container, Sequence
from dataclasses import dataclass
from urllib.parse import quote, unquote

from k8sfromscratch.core.protocols.rpc import frames, http2
from k8sfromscratch.core.protocols.rpc.headers import MALFORMED, Headers, encode_headers, header

OK, CANCELLED, UNKNOWN, INVALID_ARGUMENT, DEADLINE_EXCEEDED, NOT_FOUND = 0, 1, 2, 3, 4, 5
PERMISSION_DENIED, RESOURCE_EXHAUSTED, FAILED_PRECONDITION, ABORTED, OUT_OF_RANGE = 7, 8, 9, 10, 11
UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS, UNAUTHENTICATED = 12, 13, 14, 15, 16

MESSAGE_MAX_BYTES = 128 * 1024 * 1024
"""The size limit of a response, and of a request if the server sets no lower limit."""
HEADS_MAX = 256
"""The number of cached headers and trailers per connection."""

_RESPONSE = encode_headers([(":status", "200"), ("content-type", "application/grpc")])
_TRAILERS_OK = encode_headers([("grpc-status", "0")])
_TIMEOUT = re.compile(r"(\d{1,8})([HMSmun])")
_UNITS_S = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
REFUSED = "the server has refused the stream"
"""The text of a call that the server has not begun, so that it is safe to repeat."""


@dataclass(slots=True)
class Request:
    """A complete unary call. Answer it with `reply` or `finish`."""

    stream: int
    head: "Head"
    message: bytes


@dataclass(slots=True)
class CallStarted:
    """A client started a call of `method`, for example `/etcdserverpb.KV/Put`."""

    stream: int
    method: str
    metadata: Headers

    @property
    def timeout_s(self) -> float | None:
        found = _TIMEOUT.fullmatch(header(self.metadata, "grpc-timeout"))
        return int(found[1]) * _UNITS_S[found[2]] if found else None


@dataclass(slots=True)
class Message:
    stream: int
    data: bytes


@dataclass(slots=True)
class HalfClosed:
    """The client finished sending. It still receives."""

    stream: int


@dataclass(slots=True)
class Cancelled:
    stream: int


@dataclass(slots=True)
class Finished:
    """The end of a call on the client's side. `code` is OK, or an error described by `text`."""

    stream: int
    code: int
    text: str


@dataclass(slots=True)
class Disconnected:
    """The connection accepts no new calls. The server did not process calls on streams above `last_stream`. If
    `fatal` is true, the other calls end, too.
    """

    last_stream: int
    fatal: bool
    reason: str


class TooLarge(ValueError):
    """A message is longer than the receiver accepts."""


class _MessageReader:
    """Splits the bytes of a stream into messages. `is_delivered`: the single request of a unary call was returned."""

    __slots__ = ("_buffer", "_max_bytes", "_needed", "is_delivered")

    def __init__(self, max_bytes: int) -> None:
        self.is_delivered = False
        self._buffer = bytearray()
        self._max_bytes = max_bytes
        self._needed = 5
        """The buffer size from which on the next message may be complete."""

    def feed(self, data: bytes) -> list[bytes]:
        """Adds bytes and returns the messages that are now complete.

        Raises TooLarge, or ValueError for compressed messages.
        """
        buffer = self._buffer
        if not buffer and len(data) >= 5 and len(data) == 5 + int.from_bytes(data[1:5], "big") and not data[0]:
            if len(data) - 5 > self._max_bytes:
                raise TooLarge(f"received message larger than max ({len(data) - 5} vs. {self._max_bytes})")
            return [data[5:]]
        buffer += data
        if len(buffer) < self._needed:
            return []
        found, at = [], 0
        self._needed = 5
        while len(buffer) - at >= 5:
            if buffer[at]:
                raise ValueError("compressed messages are not supported")
            size = int.from_bytes(buffer[at + 1 : at + 5], "big")
            if size > self._max_bytes:
                raise TooLarge(f"received message larger than max ({size} vs. {self._max_bytes})")
            if len(buffer) - at - 5 < size:
                self._needed = 5 + size
                break
            found.append(bytes(buffer[at + 5 : at + 5 + size]))
            at += 5 + size
        del buffer[:at]
        return found

    @property
    def size_bytes(self) -> int:
        return len(self._buffer)

    @property
    def is_incomplete(self) -> bool:
        return bool(self._buffer)


def frame_message(message: bytes) -> bytes:
    return b"\0" + len(message).to_bytes(4, "big") + message


@dataclass(slots=True)
class Head:
    """The meaning of a call's request headers. Calls with the same headers share one object. `method` is "" if the
    request is no gRPC call.
    """

    method: str
    metadata: Headers
    unary: bool


ServerEvent = Request | CallStarted | Message | HalfClosed | Cancelled | Disconnected


class GrpcServer:
    """The server's side of one connection. Calls of the methods in `unary` are returned as Request events, all other
    calls as separate events for start, messages and end.
    """

    def __init__(self, message_max_bytes: int = MESSAGE_MAX_BYTES, unary: Container[str] = ()) -> None:
        self.http = http2.Http2Connection(client=False)
        self._message_max_bytes, self._unary = message_max_bytes, unary
        self._heads: dict[int, Head] = {}
        """Cached by the identity (`id`) of the headers object: hashing the headers would take as long as reading a
        frame. This is safe, because an entry keeps its headers alive, so no other object gets the same identity.
        """
        self._calls: dict[int, Head] = {}
        self._parts: dict[int, _MessageReader] = {}
        """Message readers of streaming calls, and of unary calls that arrive in several frames."""
        self._answered: set[int] = set()
        """Streams whose response headers are sent."""
        self.unfinished_bytes = 0
        """The bytes of all messages whose end has not arrived."""

    def receive(self, data: bytes) -> list[ServerEvent]:
        events: list[ServerEvent] = []
        for event in self.http.receive(data):
            # Every call has the first two events. isinstance is faster here than a match statement.
            if isinstance(event, http2.DataReceived):
                self._on_data(event.stream, event.data, event.ended, events)
            elif isinstance(event, http2.HeadersReceived):
                self._on_headers(event.stream, event.headers, event.ended, events)
            elif isinstance(event, http2.StreamReset):
                if self._forget(event.stream):
                    events.append(Cancelled(event.stream))
            elif isinstance(event, http2.ConnectionClosed):
                events.append(Disconnected(event.last_stream, event.code != 0 or self.http.closed, event.reason))
        return events

    def reply(self, stream: int, message: bytes) -> None:
        """Sends the complete response of a unary call."""
        if self._forget(stream):
            self.http.respond(stream, _RESPONSE, frame_message(message), _TRAILERS_OK)

    def send(self, stream: int, message: bytes) -> None:
        """Sends one message of a streaming response."""
        if stream in self._calls or stream in self._answered:
            if stream not in self._answered:
                self._answered.add(stream)
                self.http.send_headers(stream, _RESPONSE)
            self.http.send_data(stream, frame_message(message))

    def start(self, stream: int) -> None:
        """Sends the response headers of a streaming call before its first message."""
        if stream in self._calls and stream not in self._answered:
            self._answered.add(stream)
            self.http.send_headers(stream, _RESPONSE)

    def finish(self, stream: int, code: int = OK, text: str = "") -> None:
        """Ends a call with a status. Does nothing if the call has ended, because the client may have canceled it."""
        answered = stream in self._answered
        if not self._forget(stream) and not answered:
            return
        trailers = (
            _TRAILERS_OK
            if code == OK
            else encode_headers(
                [("grpc-status", str(code)), ("grpc-message", quote(text, safe=" !\"#$&'()*+,-./:;<=>?@[]^_`{|}~"))]
            )
        )
        if not answered:
            self.http.send_headers(stream, _RESPONSE)
        self.http.send_headers(stream, trailers, end=True)

    def reset(self, stream: int, code: int) -> None:
        """Ends a call at once and discards data that was not sent yet."""
        self._forget(stream)
        self.http.reset(stream, code)

    def _on_headers(self, stream: int, headers: Headers, ended: bool, events: list[ServerEvent]) -> None:
        if stream in self._calls:  # gRPC clients send no trailers: ignore them
            if ended:
                self._on_end(stream, self._calls[stream], events)
            return
        head = self._heads.get(id(headers))
        if head is None:
            path = _read_path(headers)
            head = Head(path, headers, path in self._unary)
            if len(self._heads) < HEADS_MAX:
                self._heads[id(headers)] = head
        if not head.method:
            self.http.send_headers(
                stream, encode_headers([(":status", "415"), ("content-type", "text/plain")]), end=True
            )
            return
        self._calls[stream] = head
        if not head.unary:
            events.append(CallStarted(stream, head.method, headers))
        if ended:
            self._on_end(stream, head, events)

    def _on_data(self, stream: int, chunk: bytes, ended: bool, events: list[ServerEvent]) -> None:
        head = self._calls.get(stream)
        if head is None:
            return
        size = len(chunk) - 5
        if (
            ended
            and head.unary
            and chunk[:1] == b"\0"
            and int.from_bytes(chunk[1:5], "big") == size <= self._message_max_bytes
            and stream not in self._parts
        ):
            events.append(Request(stream, head, chunk[5:]))
            return
        self._on_part(stream, head, chunk, events)
        if ended and stream in self._calls:
            self._on_end(stream, head, events)

    def _on_part(self, stream: int, head: Head, chunk: bytes, events: list[ServerEvent]) -> None:
        parts = self._parts.get(stream)
        if parts is None:
            parts = self._parts[stream] = _MessageReader(self._message_max_bytes)
        before_bytes = parts.size_bytes
        try:
            try:
                messages = parts.feed(chunk)
            finally:
                self.unfinished_bytes += parts.size_bytes - before_bytes
        except ValueError as error:
            self.finish(stream, RESOURCE_EXHAUSTED if isinstance(error, TooLarge) else UNIMPLEMENTED, f"grpc: {error}")
            events.append(Cancelled(stream))
            return
        for message in messages:
            if not head.unary:
                events.append(Message(stream, message))
            elif not parts.is_delivered:  # a unary call has one request: ignore further messages
                parts.is_delivered = True
                events.append(Request(stream, head, message))

    def _on_end(self, stream: int, head: Head, events: list[ServerEvent]) -> None:
        """Handles the end of the client's messages."""
        parts = self._parts.get(stream)
        if parts is not None and parts.is_incomplete:
            self.finish(stream, INTERNAL, "grpc: the request ends in the middle of a message")
            events.append(Cancelled(stream))
        elif not head.unary:
            events.append(HalfClosed(stream))
        elif parts is None or not parts.is_delivered:
            self.finish(stream, INTERNAL, "grpc: the call ended without a request")

    def _forget(self, stream: int) -> bool:
        self._answered.discard(stream)
        if (parts := self._parts.pop(stream, None)) is not None:
            self.unfinished_bytes -= parts.size_bytes
        return self._calls.pop(stream, None) is not None


def _read_path(headers: Headers) -> str:
    """Returns the path of a gRPC call, or "" for any other request."""
    if header(headers, ":method") != "POST" or not header(headers, "content-type").startswith("application/grpc"):
        return ""
    return "" if MALFORMED in headers else header(headers, ":path")


ClientEvent = Message | Finished | Disconnected


class GrpcClient:
    """The client's side of one connection."""

    def __init__(self, authority: str, *, secure: bool) -> None:
        self.http = http2.Http2Connection(client=True)
        self._authority, self._scheme = authority, "https" if secure else "http"
        self._calls: dict[int, _MessageReader] = {}
        self._blocks: dict[str, bytes] = {}
        self._ends: dict[Headers, tuple[int, str]] = {}
        """Cached status codes and messages by trailers."""

    def call(self, method: str, metadata: Sequence[tuple[str, str]] = ()) -> int:
        """Starts a call and returns its stream number."""
        block = self._blocks.get(method)
        if block is None:
            block = self._blocks[method] = encode_headers(
                [
                    (":method", "POST"),
                    (":scheme", self._scheme),
                    (":path", method),
                    (":authority", self._authority),
                    ("content-type", "application/grpc"),
                    ("te", "trailers"),
                    ("user-agent", "k8sfromscratch"),
                ]
            )
        stream = self.http.open_stream(block + encode_headers(metadata) if metadata else block)
        self._calls[stream] = _MessageReader(MESSAGE_MAX_BYTES)
        return stream

    def send(self, stream: int, message: bytes, *, end: bool = False) -> None:
        self.http.send_data(stream, frame_message(message), end=end)

    def half_close(self, stream: int) -> None:
        self.http.send_data(stream, b"", end=True)

    def cancel(self, stream: int) -> None:
        if self._calls.pop(stream, None) is not None:
            self.http.reset(stream)

    def receive(self, data: bytes) -> list[ClientEvent]:
        events: list[ClientEvent] = []
        for event in self.http.receive(data):
            # Every call has the first two events. isinstance is faster here than a match statement.
            if isinstance(event, http2.DataReceived):
                self._on_data(event.stream, event.data, event.ended, events)
            elif isinstance(event, http2.HeadersReceived):
                self._on_headers(event.stream, event.headers, event.ended, events)
            elif isinstance(event, http2.StreamReset):
                if self._calls.pop(event.stream, None) is not None:
                    if event.code == frames.REFUSED_STREAM:
                        events.append(Finished(event.stream, UNAVAILABLE, REFUSED))
                    else:
                        events.append(Finished(event.stream, INTERNAL, f"the stream was reset with code {event.code}"))
            elif isinstance(event, http2.ConnectionClosed):
                events.append(Disconnected(event.last_stream, event.code != 0 or self.http.closed, event.reason))
        return events

    def _on_headers(self, stream: int, headers: Headers, ended: bool, events: list[ClientEvent]) -> None:
        if stream not in self._calls:
            return
        if ended:
            del self._calls[stream]
            result = self._ends.get(headers)
            if result is None:
                result = _read_status(headers)
                if len(self._ends) < HEADS_MAX:
                    self._ends[headers] = result
            events.append(Finished(stream, *result))
            return
        status = header(headers, ":status")
        if status not in ("", "200"):
            self.cancel(stream)
            events.append(
                Finished(stream, UNAVAILABLE if status in ("429", "502", "503", "504") else UNKNOWN, f"HTTP {status}")
            )

    def _on_data(self, stream: int, chunk: bytes, ended: bool, events: list[ClientEvent]) -> None:
        reader = self._calls.get(stream)
        if reader is None:
            return
        try:
            for message in reader.feed(chunk):
                events.append(Message(stream, message))
        except ValueError as error:
            self.cancel(stream)
            events.append(Finished(stream, INTERNAL, str(error)))
            return
        if ended:
            del self._calls[stream]
            events.append(Finished(stream, INTERNAL, "the response ended without a status"))


def _read_status(headers: Headers) -> tuple[int, str]:
    code = header(headers, "grpc-status")
    if code.isdigit():
        return int(code), unquote(header(headers, "grpc-message"))
    return UNKNOWN, f"the response has no grpc-status (HTTP {header(headers, ':status') or 'trailers'})"
