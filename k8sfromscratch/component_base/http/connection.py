"""HTTP/1.1 connection of a server: an asyncio protocol that answers requests in order.

    bytes ─► reader ─► Request ─► queue ─► one task: handler ─┬─► Response ─► writer (whole body, or chunk by chunk)
                                                              └─► Upgrade ─► `upgrade.hand_over`

It supports keep-alive, pipelining, bodies with a length or in chunks, Expect, HEAD, and HTTP/1.0.

The size of a request's head and body, the number of pipelined requests, and the time to send a request and to read a
response are limited. An invalid request is answered with a Status object. The connection is then closed if the start of
the next request is unknown.

The socket is not read between the head of a request with a large body and the handler's `Request.read_body`. All bytes
that wait for the client count in the server's `budget`. A closed connection has no reference cycle, and an idle one
does not keep its last request.
"""

import asyncio
import logging
from collections import deque
from contextlib import suppress
from typing import cast

from k8sfromscratch.api.errors import ApiError, Timeout, from_status
from k8sfromscratch.component_base.http import head as http_head
from k8sfromscratch.component_base.http import upgrade
from k8sfromscratch.component_base.http.answer import answer, error_response
from k8sfromscratch.component_base.http.budget import SMALL_BYTES, Account
from k8sfromscratch.component_base.http.listening import read_client_address
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.reader import Exchange, RequestReader
from k8sfromscratch.component_base.http.shared import (
    BODY_READ_S,
    EXCHANGE_BYTES,
    IDLE_S,
    LINGER_S,
    PARSED_FACTOR,
    STALL_MAX_S,
    STRANGER_BYTES,
    UNREAD_BYTES,
    UNSENT_BYTES,
    Shared,
    drop_cancellation,
)
from k8sfromscratch.component_base.http.sockets import limit_buffers, watch_peer
from k8sfromscratch.component_base.http.writer import ResponseWriter
from k8sfromscratch.component_base.long_work import Pace, set_owner

log = logging.getLogger(__name__)

PIPELINED_MAX = 16
"""Number of pipelined requests that may wait for their response. The server then pauses reading."""


class HttpConnection(asyncio.Protocol):
    def __init__(self, shared: Shared) -> None:
        self._shared = shared
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[Exchange] = deque()
        """Requests that wait for the handler."""
        self.task: asyncio.Task[None] | None = None
        """One task serves all requests of the connection, because starting a task for each costs more than parsing it.
        """
        self.is_busy = False
        self._served_bytes = 0
        """The size of the request that is being answered."""
        self._next: asyncio.Future[None] | None = None
        """The task waits on this future for more input."""
        self._upload: tuple[Request, asyncio.Future[None]] | None = None
        """The request whose handler waits for the body, and the future on which it waits."""
        self._refusal: dict[str, object] | None = None
        """The Status that explains why the input has ended."""
        self._upgrade_input: bytes | None = None
        """Bytes that followed the head of an upgrade request."""
        self._is_read_paused = self._has_dropped_input = self._lost = False
        self._body_timer: asyncio.TimerHandle | None = None
        self._idle_timer: asyncio.TimerHandle | None = None
        self._idle_since_s = 0.0

    # -- calls of the transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # Requested once for each connection, because `get_extra_info` costs more than a small request.
        peer, tls, sock = (transport.get_extra_info(name) for name in ("peername", "ssl_object", "socket"))
        self._transport = cast("asyncio.Transport", transport)
        self._remote = read_client_address(str(peer[0])) if peer else ""
        certificate = tls.getpeercert(binary_form=True) if tls is not None else None
        self._account = Account(self._shared.budgets, self._remote, self._evict)
        self._reader = RequestReader(
            self._enqueue, self._shared.body_max_bytes, self._remote, certificate, self._account
        )
        self._writer = ResponseWriter(self._transport, self._charge)
        if sock is not None:
            watch_peer(sock, stall_max_s=STALL_MAX_S)
            limit_buffers(sock, self._transport)
        self._shared.open.add(self)
        self._start_idle_timer()
        self._charge()

    def connection_lost(self, error: Exception | None) -> None:
        self._shared.forget(self)
        self._account.close()
        self._drop_state()
        if self.task is not None:
            self.task.cancel()
            self.task = None

    def data_received(self, data: bytes) -> None:
        reader = self._reader
        if reader.is_closed:
            if self._upgrade_input is not None:
                self._upgrade_input += data
            elif not self.is_busy:
                self._has_dropped_input = True
                self._regulate()
                self._wake()
            return
        try:
            self._upgrade_input = reader.feed(data)
        except ApiError as error:
            return self._refuse(error)
        if self._upgrade_input is not None:
            reader.close()
        elif reader.in_body and reader.early is None:
            self._await_body(may_write=not self.is_busy)
        elif not (reader.in_head or reader.in_body or self._body_timer or self._served_bytes or len(self._waiting) > 1):
            return  # the usual case: one complete request
        if self._upload is not None and self._upload[0].receive_body is None:
            self._end_upload()
        self._regulate()

    def pause_writing(self) -> None:
        self._writer.is_paused = True

    def resume_writing(self) -> None:
        self._writer.resume()

    # -- receiving

    def _enqueue(self, exchange: Exchange) -> None:
        if self._body_timer is not None and self._upload is None:
            self._stop_body_timer()
        if exchange is self._reader.early and isinstance(exchange.request, Request):
            exchange.request.receive_body = self._receive_body
        self._waiting.append(exchange)
        self.is_busy = True
        if self.task is None:
            self.task = self._loop.create_task(self._serve())
            self.task.add_done_callback(drop_cancellation)
        else:
            self._wake()

    def _wake(self) -> None:
        if self._next is not None and not self._next.done():
            self._next.set_result(None)

    def _await_body(self, *, may_write: bool) -> None:
        if may_write and self._reader.pop_expectation():
            self._transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        if self._body_timer is None:
            self._body_timer = self._loop.call_later(BODY_READ_S, self._time_out)

    async def _receive_body(self, request: Request) -> None:
        """Returns when the request has its body. Raises ApiError."""
        size_bytes = self._reader.announced_bytes or self._shared.body_max_bytes
        await self._account.reserve(size_bytes + min(2 * size_bytes, UNREAD_BYTES))  # TLS has two buffers
        if request.receive_body is not None and not self._reader.is_closed:
            self._upload = request, (received := self._loop.create_future())
            self._await_body(may_write=True)
            self._regulate()
            await received
        if request.receive_body is not None:
            raise from_status(self._refusal or {"message": "the request's body is incomplete"}, 400)

    def _end_upload(self) -> None:
        if self._upload is not None and not self._upload[1].done():
            self._upload[1].set_result(None)
        self._upload = None
        if not self._reader.in_body or self._reader.early is not None:
            self._stop_body_timer()

    def _time_out(self) -> None:
        self._refuse(Timeout("the request's body did not arrive in time"))

    def _refuse(self, error: ApiError) -> None:
        """Answers with an error and closes the connection, because the start of the next request is unknown or the
        client is too slow.
        """
        if self._reader.early is None:
            self._enqueue(Exchange(error_response(error)))
        self._refusal = error.status()
        self._stop_input()
        self._regulate()

    def _regulate(self) -> None:
        """Reads the socket only if its bytes are wanted."""
        must_pause = (
            self._upgrade_input is not None
            or self._has_dropped_input
            or len(self._waiting) >= PIPELINED_MAX
            or (self._reader.early is not None and self._upload is None)
        )
        if must_pause != self._is_read_paused and not self._lost:
            self._is_read_paused = must_pause
            (self._transport.pause_reading if must_pause else self._transport.resume_reading)()
        self._charge()

    def _charge(self) -> None:
        """Reports the bytes to the budget that wait for the client and have no reservation."""
        reader, account = self._reader, self._account
        size_bytes = STRANGER_BYTES if account.is_stranger else 0
        if self._upload is not None:
            size_bytes += EXCHANGE_BYTES  # its reservation covers the rest
        elif reader.is_closed or (reader.early is not None and self._served_bytes):
            size_bytes += UNREAD_BYTES
        elif reader.in_head or (reader.in_body and reader.early is None):
            size_bytes += PARSED_FACTOR * reader.fed_bytes
        if self._served_bytes > SMALL_BYTES:
            size_bytes += self._served_bytes
        if self._waiting:
            size_bytes += sum(EXCHANGE_BYTES + PARSED_FACTOR * exchange.size_bytes for exchange in self._waiting)
        if self._writer.blocked_bytes:
            size_bytes += UNSENT_BYTES + max(self._writer.blocked_bytes - account.reserved, 0)
        account.charge(size_bytes)

    # -- serving requests in order

    async def _serve(self) -> None:
        try:
            while self._waiting and await self._answer(self._waiting.popleft()):
                self._served_bytes = 0
                if self._account.held:
                    self._account.end_hold()
                if self._account.reserved:
                    self._account.release()
                if len(self._waiting) < PIPELINED_MAX and (self._account.charged or self._is_read_paused):
                    self._regulate()
                if self._waiting:
                    await Pace().pause()
                else:
                    self.is_busy = False
                    self._start_idle_timer()
                    self._next = self._loop.create_future()
                    await self._next
            if not self._lost:
                if self._reader.is_closed:
                    await self._linger()
                self._transport.close()
        except ConnectionError as error:
            log.debug("%s: the client disconnected: %s", self._remote, error)
            self._transport.abort()
        except Exception:
            log.exception("the connection from %s failed", self._remote)
            self._transport.abort()  # the client must not mistake this for the end of the response
        finally:
            self.task, self.is_busy = None, False
            self._stop_input()
            self._account.release()

    async def _answer(self, exchange: Exchange) -> bool:
        """Answers one request. Returns whether the connection serves further ones."""
        request, reader, shared = exchange.request, self._reader, self._shared
        self._served_bytes = exchange.size_bytes
        if exchange.size_bytes > SMALL_BYTES or reader.early is not None:
            self._charge()
        response = await answer(shared.handler, request) if isinstance(request, Request) else request
        if reader.early is exchange:  # the handler does not want the body
            self._stop_input()
            self._has_dropped_input = isinstance(response, Response) and response.status >= 400  # `_linger` reads it
            self._regulate()
        if isinstance(response, Upgrade):
            assert isinstance(request, Request)
            await self._hand_over(request, response)
            return False
        # After a refused upgrade the connection is closed, because the following bytes may belong to the other protocol.
        keep_alive = bool(self._waiting) or (exchange.keep_alive and not reader.is_closed and not shared.draining)
        body, date, http11 = response.body, shared.date(self._loop.time()), exchange.http11
        if isinstance(body, bytes):
            length = len(body) if response.status not in http_head.BODILESS else None
            head = http_head.response_head(response, date, length=length, keep_alive=keep_alive, http11=http11)
            await self._writer.write(head, b"" if exchange.bodiless or length is None else body)
        else:
            keep_alive = keep_alive and http11  # HTTP/1.0 clients read until the connection ends
            head = http_head.response_head(response, date, length=None, keep_alive=keep_alive, http11=http11)
            self._charge()
            await self._writer.write_chunks(
                head, body, is_framed=http11, is_bodiless=exchange.bodiless, is_bulk=response.is_bulk
            )
        return bool(self._waiting) or (keep_alive and not reader.is_closed and not shared.draining)

    async def _hand_over(self, request: Request, response: Upgrade) -> None:
        """Runs an upgrade. Another protocol then receives the events of the transport."""
        unread = request.body + (self._upgrade_input or b"")
        self._drop_state()
        try:
            await upgrade.hand_over(self._transport, unread, response, request.raw_path, self._account)
        finally:
            self._shared.forget(self)
            self._account.close()

    # -- idle time and closing

    def _start_idle_timer(self) -> None:
        """Starts the idle timeout. One timer serves the whole connection; it is not restarted for each request."""
        self._idle_since_s = self._loop.time()
        if self._idle_timer is None and not self._lost:
            self._idle_timer = self._loop.call_later(IDLE_S, self._close_if_idle)

    def _close_if_idle(self) -> None:
        self._idle_timer = None
        if self.is_busy or self._reader.in_body:
            return self._start_idle_timer()
        left_s = self._idle_since_s + IDLE_S - self._loop.time()
        if left_s <= 0:
            return self._transport.close()
        self._idle_timer = self._loop.call_later(left_s, self._close_if_idle)

    async def _linger(self) -> None:
        """Drops input while it arrives. Many clients read the response only after they have sent the whole body."""
        if self._transport.can_write_eof():
            with suppress(OSError):  # the client has already left
                self._transport.write_eof()
        self._upgrade_input, self.is_busy, end_s = None, False, self._loop.time() + BODY_READ_S
        self._account.release()
        self._account.mark_answered()
        set_owner("refused clients")  # hundreds can send at full speed, so they take turns
        while self._loop.time() < end_s:
            await Pace().pause()
            self._has_dropped_input, self._next = False, self._loop.create_future()
            self._regulate()
            await asyncio.wait([self._next], timeout=LINGER_S)
            if not self._has_dropped_input:
                return

    def list_tasks(self, *, only_busy: bool) -> list[asyncio.Task[None]]:
        return [self.task] if self.task is not None and (self.is_busy or not only_busy) else []

    def close_idle(self) -> None:
        """Closes the connection if no request is being answered."""
        if not self.is_busy:
            self._transport.close()

    def abort(self) -> None:
        self._transport.abort()

    def _evict(self) -> None:
        self._drop_state()
        if self.task is not None:
            self.task.cancel()
        self._transport.abort()

    def _stop_body_timer(self) -> None:
        if self._body_timer is not None:
            self._body_timer.cancel()
            self._body_timer = None

    def _stop_input(self) -> None:
        self._reader.close()
        self._end_upload()

    def _drop_state(self) -> None:
        self._lost, self._upgrade_input = True, None
        self._stop_input()
        self._writer.close()
        self._account.charge(0)
        self._waiting.clear()
        if self._idle_timer is not None:
            self._idle_timer.cancel()
            self._idle_timer = None
