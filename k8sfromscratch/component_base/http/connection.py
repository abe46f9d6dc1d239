"""HTTP/1.1 connection of a server: an asyncio protocol that uses the parser of httptools.

    bytes ─► parser ─► Request ─► queue ─► one task: handler ─┬─► Response ─► bytes (whole body, or chunk by chunk)
                                                              └─► Upgrade ─► `upgrade.hand_over`

It supports what the Kubernetes API needs: keep-alive, pipelining, bodies with a length or in chunks, Expect, HEAD, and
HTTP/1.0. A general server library needed 70 µs for a GET whose handler takes 45 µs.

The size of a request's head and body, the number of pipelined requests, and the time to send a request and to read a
response are limited. An invalid request is answered with a Status object. The connection is then closed if the start of
the next request is unknown.
"""

import asyncio
import logging
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import field
from email.utils import formatdate
from typing import cast

import httptools

from k8sfromscratch.api.errors import ApiError, BadRequest, RequestEntityTooLarge, Timeout
from k8sfromscratch.api.records import mutable_record
from k8sfromscratch.component_base.http import head as http_head
from k8sfromscratch.component_base.http import upgrade
from k8sfromscratch.component_base.http.answer import answer, error_response
from k8sfromscratch.component_base.http.listening import read_client_address
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.http.sockets import watch_peer
from k8sfromscratch.component_base.long_work import Pace

log = logging.getLogger(__name__)

HEAD_MAX_BYTES = 96 * 1024
"""Limit for the request line and all headers. Label selectors and tokens can be long, and proxies add headers."""
HEADER_COST_BYTES = 32
"""Added to the size of each header, so that the limit also applies to thousands of tiny headers."""
FRAMING_MAX = 2
"""A chunked body with its framing and trailers may be this many times as large as the limit of the body."""
BODY_READ_S = 30.0
"""Time limit for sending a request's body."""
IDLE_S = 75.0
"""A connection without a complete request head for this time is closed. The time is longer than the idle timeout of
clients, so that they close first.
"""
STALL_MAX_S = 300.0
"""A client that reads no data for this time is disconnected. A person may pause `kubectl logs -f` for a while, but a
watcher that hangs must not stay connected.
"""
LINGER_S = 1.0
"""Time for a client to read the last error response. Closing a connection that has unread input would reset it, and the
client would lose the response.
"""
PIPELINED_MAX = 16
"""Number of pipelined requests that may wait for their response. The server then pauses reading."""
SLICE_BYTES = 128 * 1024
"""A large body is encrypted in slices of this size. Encrypting a list of 8 MB at once needed three new buffers of that
size, and their page faults cost more than the encryption. A slice fits into the processor's cache, and the client
decrypts it while the server encrypts the next.
"""


@mutable_record
class Shared:
    """State that all connections of a server share."""

    handler: Handler
    body_max_bytes: int
    open: "set[HttpConnection]" = field(default_factory=set)
    draining: bool = False
    empty: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the last connection of a draining server is closed."""
    _date: tuple[int, bytes] = (-1, b"")

    def forget(self, connection: "HttpConnection") -> None:
        self.open.discard(connection)
        if self.draining and not self.open:
            self.empty.set()

    def date(self, now_s: float) -> bytes:
        """Returns the Date header line. It is formatted once a second."""
        if int(now_s) != self._date[0]:
            self._date = (int(now_s), f"Date: {formatdate(usegmt=True)}\r\n".encode())
        return self._date[1]


@mutable_record
class _Exchange:
    """A request that waits for its response, or the error that it is answered with."""

    request: Request | ApiError
    keep_alive: bool = False
    http11: bool = True
    bodiless: bool = False
    """True for HEAD: the response has no body."""


class HttpConnection(asyncio.Protocol):
    def __init__(self, shared: Shared) -> None:
        self._shared = shared
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport
        self._parser = httptools.HttpRequestParser(self)
        # State of the message that is being parsed.
        self._url = b""
        self._headers: dict[str, str] = {}
        self._repeated: dict[str, list[str]] = {}
        self._body: list[bytes] = []
        self._body_bytes = 0
        self._head_bytes = 0
        self._fed_bytes = 0
        self._in_head = self._in_body = False
        self._fault: ApiError | None = None
        self._body_timer: asyncio.TimerHandle | None = None
        # Requests that wait for their response.
        self._waiting: deque[_Exchange] = deque()
        self.task: asyncio.Task[None] | None = None
        """One task serves all requests of the connection, because starting a task for each costs more than parsing it.
        """
        self.is_busy = False
        self._next: asyncio.Future[_Exchange] | None = None
        """The task waits on this future between two requests."""
        self._ignores_input = False
        """True if further input is not parsed, because the connection was upgraded or is about to close."""
        self._upgrade_input: bytes | None = None
        """Bytes that followed the head of an upgrade request."""
        self._is_handed_over = False
        """True after an upgrade. Another protocol then receives the events of the transport."""
        # State of the writing side.
        self._is_write_paused = False
        self._writable: asyncio.Future[None] | None = None
        self._lost = False
        self._idle_timer: asyncio.TimerHandle | None = None
        self._idle_since_s = 0.0

    # -- calls of the transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # Requested once for each connection, because `get_extra_info` costs more than a small request.
        peer, tls, sock = (transport.get_extra_info(name) for name in ("peername", "ssl_object", "socket"))
        self._transport = cast("asyncio.Transport", transport)
        self._remote = read_client_address(str(peer[0])) if peer else ""
        self._certificate: bytes | None = tls.getpeercert(binary_form=True) if tls is not None else None
        if sock is not None:
            watch_peer(sock, stall_max_s=STALL_MAX_S)
        self._shared.open.add(self)
        self._start_idle_timer()

    def connection_lost(self, error: Exception | None) -> None:
        self._lost = self._ignores_input = True
        self._shared.forget(self)
        self._stop_timers()
        self.resume_writing()
        self._waiting.clear()
        if self.task is not None:
            self.task.cancel()

    def data_received(self, data: bytes) -> None:
        if self._ignores_input:
            if self._upgrade_input is not None:
                self._upgrade_input += data
            return
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as found:
            self._ignores_input, self._upgrade_input = True, data[found.args[0] :]
            self._transport.pause_reading()
        except httptools.HttpParserError as error:
            self._refuse(self._fault or BadRequest(f"the request is not HTTP: {error}"))
        if self._in_head:
            self._fed_bytes += len(data)
            if self._fed_bytes > HEAD_MAX_BYTES + len(data) and not self._ignores_input:
                self._refuse(_head_too_large())
        elif self._in_body and not self._ignores_input:
            self._fed_bytes += len(data)
            if self._fed_bytes > HEAD_MAX_BYTES + FRAMING_MAX * self._shared.body_max_bytes + len(data):
                return self._refuse(_body_too_large(self._shared.body_max_bytes))
            if self._body_timer is None:
                self._body_timer = self._loop.call_later(
                    BODY_READ_S, self._refuse, Timeout("the request's body did not arrive in time")
                )

    def pause_writing(self) -> None:
        self._is_write_paused = True

    def resume_writing(self) -> None:
        self._is_write_paused = False
        if self._writable is not None and not self._writable.done():
            self._writable.set_result(None)

    # -- calls of the parser

    def on_message_begin(self) -> None:
        self._url, self._headers, self._repeated, self._body = b"", {}, {}, []
        self._body_bytes = self._head_bytes = self._fed_bytes = 0
        self._in_head, self._fault = True, None

    def on_url(self, url: bytes) -> None:
        self._url += url
        self._count(len(url))

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self._in_head:
            return  # a trailer after a chunked body
        self._count(len(name) + len(value) + HEADER_COST_BYTES)
        key, text = http_head.header_name(name), value.decode("utf-8", "replace")
        # A repeated header is equivalent to one header with all values in a list (RFC 9110 §5.3). SPDY clients offer
        # their protocols in this way.
        before = self._headers.get(key)
        if before is None:
            self._headers[key] = text
        else:
            self._repeated.setdefault(key, [before]).append(text)
            self._headers[key] = f"{before}, {text}"

    def on_headers_complete(self) -> None:
        self._in_head, self._in_body = False, True
        announced = self._headers.get("content-length", "")
        if announced.isdigit() and int(announced[:19]) > self._shared.body_max_bytes:
            self._raise_too_large()
        elif (
            self._headers.get("expect", "").lower() == "100-continue"
            and not self.is_busy
            and self._parser.get_http_version() == "1.1"
        ):
            self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")

    def on_body(self, chunk: bytes) -> None:
        self._body_bytes += len(chunk)
        if self._body_bytes > self._shared.body_max_bytes:
            self._raise_too_large()
        self._body.append(chunk)

    def on_message_complete(self) -> None:
        self._in_body = False
        if self._body_timer is not None:
            self._body_timer.cancel()
            self._body_timer = None
        parser, method = self._parser, self._parser.get_method().decode("latin-1")
        body = self._body[0] if len(self._body) == 1 else b"".join(self._body)
        self._body = []
        try:
            raw_path, path, query = http_head.target(self._url)
        except ApiError as error:
            request: Request | ApiError = error
        else:
            request = Request(
                method,
                path,
                query,
                self._headers,
                body,
                self._remote,
                raw_path,
                self._certificate,
                repeated=self._repeated,
            )
        self._enqueue(
            _Exchange(request, parser.should_keep_alive(), parser.get_http_version() != "1.0", method == "HEAD")
        )

    def _count(self, size: int) -> None:
        self._head_bytes += size
        if self._head_bytes > HEAD_MAX_BYTES:
            self._fault = _head_too_large()
            raise self._fault

    def _raise_too_large(self) -> None:
        self._fault = _body_too_large(self._shared.body_max_bytes)
        raise self._fault

    # -- serving requests in order

    def _enqueue(self, exchange: _Exchange) -> None:
        if self.is_busy:
            self._waiting.append(exchange)
            if len(self._waiting) == PIPELINED_MAX:
                self._transport.pause_reading()
            return
        self.is_busy = True
        if self._next is None:
            self.task = self._loop.create_task(self._serve(exchange))
        elif not self._next.done():
            self._next.set_result(exchange)

    def _refuse(self, error: ApiError) -> None:
        """Answers with an error and closes the connection, because the start of the next request is unknown or the
        client is too slow.
        """
        self._ignores_input = True
        self._stop_timers()
        self._enqueue(_Exchange(error))

    async def _serve(self, exchange: _Exchange) -> None:
        try:
            while True:
                request = exchange.request
                response = (
                    await answer(self._shared.handler, request)
                    if isinstance(request, Request)
                    else error_response(request)
                )
                if isinstance(response, Upgrade):
                    assert isinstance(request, Request)
                    self._ignores_input = self._is_handed_over = True
                    self._stop_timers()
                    return await upgrade.hand_over(
                        self._transport, request.body + (self._upgrade_input or b""), response, request.raw_path
                    )
                # After a refused upgrade the connection is closed, because the following bytes may belong to the other
                # protocol.
                keep_alive = bool(self._waiting) or (
                    exchange.keep_alive and not self._ignores_input and not self._shared.draining
                )
                if isinstance(response.body, bytes):
                    await self._write_body(exchange, response, response.body, keep_alive)
                else:
                    keep_alive = keep_alive and exchange.http11  # HTTP/1.0 clients read until the connection ends
                    await self._write_chunks(exchange, response, response.body, keep_alive)
                if self._waiting:
                    exchange = self._waiting.popleft()
                    if len(self._waiting) == PIPELINED_MAX - 1 and not self._ignores_input:
                        # If an upgrade request is waiting, reading stays paused until it is answered.
                        self._transport.resume_reading()
                    continue
                if not keep_alive or self._ignores_input or self._shared.draining:
                    return self._close_after_response()
                self.is_busy = False
                self._start_idle_timer()
                self._next = self._loop.create_future()
                exchange = await self._next
        except ConnectionError as error:
            log.debug("%s: the client disconnected: %s", self._remote, error)
            self._transport.abort()
        except Exception:
            log.exception("the connection from %s failed", self._remote)
            self._transport.abort()  # the client must not mistake this for the end of the response
        finally:
            self.task, self.is_busy = None, False
            if self._is_handed_over:
                self._shared.forget(self)

    async def _write_body(self, exchange: _Exchange, response: Response, body: bytes, keep_alive: bool) -> None:
        length = len(body) if response.status not in http_head.BODILESS else None
        head = http_head.response_head(
            response, self._shared.date(self._loop.time()), length=length, keep_alive=keep_alive, http11=exchange.http11
        )
        if exchange.bodiless or length is None:
            self._transport.write(head)
        elif length <= SLICE_BYTES:
            self._transport.write(head + body)
        else:
            self._transport.write(head)
            await self._write_large(body)
        if self._is_write_paused:
            await self._wait_writable()

    async def _write_chunks(
        self, exchange: _Exchange, response: Response, chunks: AsyncIterator[bytes], keep_alive: bool
    ) -> None:
        """Sends chunks as they arrive. The iterator waits while the client reads slowly, and is closed if the client
        disconnects.
        """
        write, http11 = self._transport.write, exchange.http11
        write(
            http_head.response_head(
                response, self._shared.date(self._loop.time()), length=None, keep_alive=keep_alive, http11=http11
            )
        )
        try:
            if exchange.bodiless:
                return
            async for chunk in chunks:
                if not chunk:
                    continue
                framed = b"%x\r\n%b\r\n" % (len(chunk), chunk) if http11 else chunk
                if len(framed) <= SLICE_BYTES:
                    write(framed)
                else:
                    await self._write_large(framed)
                if self._is_write_paused:
                    await self._wait_writable()
            if http11:
                write(b"0\r\n\r\n")
        finally:
            close = getattr(chunks, "aclose", None)
            if close is not None:
                await close()

    async def _write_large(self, data: bytes) -> None:
        view, pace = memoryview(data), Pace()
        for start in range(0, len(data), SLICE_BYTES):
            if pace.is_due():
                await pace.pause()
            if self._is_write_paused or self._lost:
                await self._wait_writable()
            self._transport.write(view[start : start + SLICE_BYTES])

    async def _wait_writable(self) -> None:
        """Returns when the transport accepts more data. Raises ConnectionResetError if the client disconnected."""
        while self._is_write_paused:
            self._writable = self._loop.create_future()
            await self._writable
        if self._lost:
            raise ConnectionResetError("the connection was lost")

    # -- idle time and closing

    def _start_idle_timer(self) -> None:
        """Starts the idle timeout. One timer serves the whole connection; it is not restarted for each request."""
        self._idle_since_s = self._loop.time()
        if self._idle_timer is None and not self._lost:
            self._idle_timer = self._loop.call_later(IDLE_S, self._close_if_idle)

    def _close_if_idle(self) -> None:
        self._idle_timer = None
        if self.is_busy or self._in_body:
            return self._start_idle_timer()
        left_s = self._idle_since_s + IDLE_S - self._loop.time()
        if left_s <= 0:
            return self._transport.close()
        self._idle_timer = self._loop.call_later(left_s, self._close_if_idle)

    def _close_after_response(self) -> None:
        """Closes the connection after the last response. If input was ignored, waits briefly so that the client can
        read the response.
        """
        if not self._ignores_input or self._lost:
            return self._transport.close()
        self._upgrade_input = None
        self._transport.resume_reading()
        if self._transport.can_write_eof():
            with suppress(OSError):  # the client has already left
                self._transport.write_eof()
        self._idle_timer = self._loop.call_later(LINGER_S, self._transport.close)

    def close_idle(self) -> None:
        """Closes the connection if no request is being answered."""
        if not self.is_busy:
            self._transport.close()

    def abort(self) -> None:
        self._transport.abort()

    def _stop_timers(self) -> None:
        for timer in (self._idle_timer, self._body_timer):
            if timer is not None:
                timer.cancel()
        self._idle_timer = self._body_timer = None


def _body_too_large(body_max_bytes: int) -> RequestEntityTooLarge:
    return RequestEntityTooLarge(f"Request entity too large: limit is {body_max_bytes}")


def _head_too_large() -> BadRequest:
    return BadRequest(f"the request's head is larger than the limit of {HEAD_MAX_BYTES} bytes")
