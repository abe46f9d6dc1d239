"""A client's connection to etcd: gRPC over HTTP/2. The same port also answers HTTP/1 requests for /health, /version
and /metrics, and passes connections with requests for /v3/ to the `gateway`.

data_received ─► core.protocols.rpc.grpc ─► events ─► method ─► Call.reply, at once or after the write is durable

All responses of one turn of the event loop are written together. What a connection holds counts in its port's `budget`.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import Protocol, cast

from k8sfromscratch.components.etcd.budget import PortBudget
from k8sfromscratch.components.etcd.rpc_metrics import RpcStats
from k8sfromscratch.core.protocols.rpc import frames, grpc
from k8sfromscratch.core.protocols.rpc.headers import Headers

log = logging.getLogger(__name__)

HEAD_MAX_BYTES = 16 * 1024
WRITE_HIGH_BYTES = 64 * 1024 * 1024
"""Unsent data after which the connection of a client that does not read is closed."""
STREAM_PENDING_MAX_BYTES = 256 * 1024 * 1024
"""Unsent data after which a stream that its client does not read is reset. It is high enough for a long watch history.
"""
MESSAGE_MAX_BYTES = 2 * 1024 * 1024
"""The default size limit of a request: etcd's --max-request-bytes and half a MiB for its encoding."""
CONNECTION_BYTES, CALL_BYTES = 64 * 1024, 1024
"""The charges for the state of a connection, and for the state of an open call."""
BATCH_MAX_BYTES = 4 * 1024 * 1024
"""Output that is written before the end of the turn. Otherwise, the budget would learn too late of large responses."""


class Call:
    """A call in progress. The method must answer it exactly once."""

    __slots__ = ("_connection", "metadata", "method", "stream")

    def __init__(self, connection: "ClientConnection", stream: int, method: str, metadata: Headers = ()) -> None:
        self._connection, self.stream, self.method, self.metadata = connection, stream, method, metadata

    @property
    def common_name(self) -> str:
        """The common name of the client's certificate, or "" without one."""
        return self._connection.common_name()

    @property
    def unsent_bytes(self) -> int:
        """Number of bytes that wait because the client does not read them (HTTP/2 flow control)."""
        return self._connection.rpc.http.pending_bytes(self.stream)

    def reply(self, message: bytes) -> None:
        self._connection.stats.end(self.method, grpc.OK)
        self._connection.reply(self.stream, message)

    def send(self, message: bytes) -> None:
        self._connection.send(self.stream, message)

    def start(self) -> None:
        self._connection.rpc.start(self.stream)
        self._connection.flush_soon()

    def finish(self, code: int = grpc.OK, text: str = "") -> None:
        self._connection.forget(self.stream)
        self._connection.stats.end(self.method, code)
        self._connection.rpc.finish(self.stream, code, text)
        self._connection.flush_soon()


class Stream(Protocol):
    """The server's handler of a streaming call."""

    def message(self, data: bytes) -> None: ...

    def half_closed(self) -> None: ...

    def closed(self) -> None:
        """Ends the work of the call, because the client has canceled it or has disconnected."""
        ...


Unary = Callable[[bytes, Call], None]
OpenStream = Callable[[Call], Stream]
Page = Callable[[str, Callable[[int, str, bytes], None]], None]
"""Answers an HTTP/1 request: (path with query, answer). It calls `answer(status, content type, body)` once, possibly
later.
"""


class ClientConnection(asyncio.Protocol):
    def __init__(
        self,
        unary: Mapping[str, Unary],
        streams: Mapping[str, OpenStream],
        page: Page,
        connections: "set[ClientConnection]",
        budget: PortBudget,
        message_max_bytes: int = MESSAGE_MAX_BYTES,
        stats: RpcStats | None = None,
        gateway: Callable[[], asyncio.Protocol] | None = None,
    ) -> None:
        self.rpc = grpc.GrpcServer(message_max_bytes, unary)
        self._unary, self._open_stream, self._page, self._connections = unary, streams, page, connections
        self.stats, self._gateway = stats or RpcStats(), gateway
        self._transport: asyncio.Transport | None = None
        self._streams: dict[int, tuple[str, Stream]] = {}
        """Number of each open streaming call -> its method and handler."""
        self._speaks: str = ""
        self._head = b""
        self._flushing = self._is_evicted = False
        self._budget, self._batch_bytes = budget, 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._connections.add(self)
        self._budget.update(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._connections.discard(self)
        self._budget.forget(self)
        self._transport = None
        for number in list(self._streams):
            self._cancel(number, grpc.CANCELLED)

    def data_received(self, data: bytes) -> None:
        if self._speaks == "http/1" or self._is_evicted:
            return  # an HTTP/1 connection gets one response and is then closed
        if self._speaks != "h2":
            self._head += data
            if not self._recognise():
                return
            data, self._head = self._head, b""
        self.stats.received_bytes += len(data)
        for event in self.rpc.receive(data):
            if isinstance(event, grpc.Request):  # the most frequent event, so it is checked first
                method = event.head.method
                self.stats.start(method)
                self._unary[method](event.message, Call(self, event.stream, method, event.head.metadata))
                continue
            match event:
                case grpc.Message(stream, message):
                    if stream in self._streams:
                        self._streams[stream][1].message(message)
                case grpc.CallStarted():
                    self._on_call(event)
                case grpc.HalfClosed(stream):
                    if stream in self._streams:
                        self._streams[stream][1].half_closed()
                case grpc.Cancelled(stream):
                    self._cancel(stream, grpc.CANCELLED)
                case grpc.Disconnected(_, fatal, reason):
                    if fatal:
                        log.debug("closing a client's connection: %s", reason)
                        self._flush()
                        self._close()
                        return
        self._flush()

    def common_name(self) -> str:
        tls = self._transport.get_extra_info("ssl_object") if self._transport is not None else None
        certificate = tls.getpeercert() if tls is not None else None
        subject = certificate.get("subject", ()) if certificate else ()
        return next((value for names in subject for key, value in names if key == "commonName"), "")

    def find_owner(self) -> str:
        """Returns the name in the client's certificate, or its address without one."""
        peer = self._transport.get_extra_info("peername") if self._transport is not None else None
        return self.common_name() or (str(peer[0]) if peer else "")

    def measure_bytes(self) -> int:
        http = self.rpc.http
        unsent_bytes = http.unsent_bytes + (0 if self._transport is None else self._transport.get_write_buffer_size())
        unfinished_bytes = http.unfinished_bytes + self.rpc.unfinished_bytes
        return CONNECTION_BYTES + CALL_BYTES * http.open_streams + unsent_bytes + unfinished_bytes

    def evict(self) -> None:
        log.warning("closing a connection of %s, because too many bytes wait for this client", self.find_owner())
        self._is_evicted = True
        self._budget.forget(self)
        if self._transport is not None:
            self._transport.abort()

    def forget(self, stream: int) -> None:
        self._streams.pop(stream, None)

    def reply(self, number: int, message: bytes) -> None:
        if not self._is_evicted:
            self.rpc.reply(number, message)
            self._add_to_batch(len(message))

    def send(self, number: int, message: bytes) -> None:
        if self._is_evicted:
            return
        self.rpc.send(number, message)
        self._add_to_batch(len(message))
        if self.rpc.http.pending_bytes(number) > STREAM_PENDING_MAX_BYTES:
            log.warning("resetting a stream because its client does not read it")
            self.rpc.reset(number, frames.ENHANCE_YOUR_CALM)
            self._cancel(number, grpc.RESOURCE_EXHAUSTED)

    def flush_soon(self) -> None:
        """Writes the output at the end of this turn of the event loop, so that all responses leave in one write."""
        if not self._flushing:
            self._flushing = True
            asyncio.get_running_loop().call_soon(self._flush)

    def go_away(self) -> None:
        """Ends all calls and closes the connection because the server stops. The client connects to another member."""
        self.rpc.http.go_away()
        for number in list(self._streams):
            self.rpc.finish(number, grpc.UNAVAILABLE, "etcdserver: server stopped")
        self._flush()
        self._close()

    def _on_call(self, called: grpc.CallStarted) -> None:
        opener = self._open_stream.get(called.method)
        if opener is not None:
            self.stats.start(called.method)
            call = Call(self, called.stream, called.method, called.metadata)
            self._streams[called.stream] = called.method, opener(call)
            return
        self.rpc.finish(
            called.stream, grpc.UNIMPLEMENTED, f"etcdserver: {called.method} is not supported by this server"
        )

    def _cancel(self, number: int, code: int) -> None:
        """Ends the work of a streaming call whose client gets no further messages."""
        if number in self._streams:
            method, stream = self._streams.pop(number)
            self.stats.end(method, code)
            stream.closed()

    def _add_to_batch(self, size_bytes: int) -> None:
        self._batch_bytes += size_bytes
        if self._batch_bytes > BATCH_MAX_BYTES:
            self._flush()
        else:
            self.flush_soon()

    def _flush(self) -> None:
        self._flushing, self._batch_bytes = False, 0
        data = self.rpc.http.take_output() if self._speaks == "h2" else b""
        if self._transport is None or self._is_evicted:
            return
        if data:
            self.stats.sent_bytes += len(data)
            self._transport.write(data)
            if self._transport.get_write_buffer_size() > WRITE_HIGH_BYTES:
                return self.evict()
        self._budget.update(self)

    def _recognise(self) -> bool:
        """Detects the protocol and returns whether it is HTTP/2. Answers an HTTP/1 request and closes the connection."""
        if frames.PREFACE.startswith(self._head[: len(frames.PREFACE)]):
            self._speaks = "h2" if len(self._head) >= len(frames.PREFACE) else ""
            return self._speaks == "h2"
        if b"\r\n\r\n" not in self._head:
            if len(self._head) > HEAD_MAX_BYTES:
                self._close()
            return False
        received, self._head, self._speaks = self._head, b"", "http/1"
        words = received.split(b"\r\n", 1)[0].split(b" ")
        if self._gateway is not None and len(words) == 3 and words[1].startswith(b"/v3"):
            self._hand_over(self._gateway(), received)
        elif len(words) == 3 and words[0] in (b"GET", b"HEAD"):
            self._page(words[1].decode("latin-1"), lambda *answer: self._answer(*answer, head=words[0] == b"HEAD"))
        else:
            self._answer(405, "text/plain", b"only GET is supported in HTTP/1\n")
        return False

    def _hand_over(self, protocol: asyncio.Protocol, received: bytes) -> None:
        transport = self._transport
        assert transport is not None
        self.connection_lost(None)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        protocol.data_received(received)

    def _answer(self, status: int, content_type: str, body: bytes, *, head: bool = False) -> None:
        phrase = "OK" if status == 200 else "Error"
        start = (
            f"HTTP/1.1 {status} {phrase}\r\nContent-Type: {content_type}\r\nContent-Length: {len(body)}\r\nConnection:"
            " close\r\n\r\n"
        )
        if self._transport is not None:
            self._transport.write(start.encode() + (b"" if head else body))
        self._close()

    def _close(self) -> None:
        if self._transport is not None:
            self._transport.close()
