"""Answers the streams of an HTTP/2 connection, one after the other.

    headers ─► wait for a small body ─► handler ─► response, as fast as the client reads it ─► wait for the next stream
                                          └─► Request.read_body ─► reserve bytes ─► open the window ─► large body

A responder has a task and an account in the `budget`, as an HTTP/1.1 connection has. If the budget evicts the account,
only this stream is reset. Until the handler reads the body, the client can send only the first window of 64 KiB.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from typing import Protocol

from k8sfromscratch.api.errors import ApiError, BadRequest, Timeout, from_status
from k8sfromscratch.component_base.http import head as http_head
from k8sfromscratch.component_base.http.answer import answer, error_response
from k8sfromscratch.component_base.http.budget import SMALL_BYTES, Account
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.reader import HEAD_MAX_BYTES, build_body_error, build_head_error
from k8sfromscratch.component_base.http.shared import (
    BODY_READ_S,
    LINGER_S,
    PARSED_FACTOR,
    STALL_MAX_S,
    Shared,
    drop_cancellation,
)
from k8sfromscratch.component_base.http.writer import SLICE_BYTES
from k8sfromscratch.component_base.long_work import Pace
from k8sfromscratch.core.protocols.rpc import frames, http2
from k8sfromscratch.core.protocols.rpc.web_messages import RequestHead, encode_response, read_request

log = logging.getLogger(__name__)

STREAM_BYTES = 8 * 1024
"""An estimate of the memory of a responder with its task and its request."""
_NO_UPGRADE = "the request needs an upgrade of its connection, which only HTTP/1.1 has"
_CONTINUE = encode_response([(":status", "100")])


class Connection(Protocol):
    """What a responder uses of its connection. `http2_connection` describes it."""

    shared: Shared
    loop: asyncio.AbstractEventLoop
    http: http2.Http2Connection
    account: Account
    remote: str
    certificate: bytes | None
    is_paused: bool
    blocked: dict["Responder", None]

    def send_soon(self, size_bytes: int = 0) -> None: ...
    def wake_next(self) -> None: ...
    def end_stream(self, stream: int) -> None: ...
    def keep(self, responder: "Responder") -> bool: ...
    def dismiss(self, responder: "Responder") -> None: ...
    def forget(self, responder: "Responder") -> None: ...


class Responder:
    task: asyncio.Task[None]

    def __init__(self, connection: Connection) -> None:
        self._connection, self._http = connection, connection.http
        self._account = Account(connection.shared.budgets, connection.remote, self.abort, connection.account)
        self._stream = 0
        self._head: RequestHead | None = None
        self._body = bytearray()
        self._refusal: dict[str, object] | None = None
        """The Status that explains why the request is invalid. Further data is dropped."""
        self._head_bytes = self._announced_bytes = self._blocked_bytes = 0
        self._has_length = self._is_complete = self._is_uploading = False
        self._is_started = self._is_aborted = self.has_responded = False
        self._woken: asyncio.Future[None] | None = None

    # -- calls of the connection

    def begin(self, event: http2.HeadersReceived) -> None:
        """Starts to answer a stream."""
        self._stream, self._head_bytes = event.stream, event.size_bytes
        self._is_complete, self.has_responded = event.ended, False
        try:
            if event.size_bytes > HEAD_MAX_BYTES:
                raise build_head_error(431)
            head = self._head = read_request(event.headers)
        except ApiError as error:
            self._refusal = error.status()
        else:
            self._has_length, self._announced_bytes = head.announced_bytes is not None, head.announced_bytes or 0
            self._head_bytes += http_head.weigh_parts(head.target.encode())
        if self._is_started:
            self.wake()
        else:
            self._is_started, self.task = True, self._connection.loop.create_task(self._serve())
            self.task.add_done_callback(self._end)
        if self._announced_bytes:
            self._check_size()
        if self._head_bytes > SMALL_BYTES:
            self._charge()

    def add_data(self, data: bytes, is_last: bool) -> None:
        self._is_complete = is_last
        if self._refusal is None:
            self._body += data
            self._check_size()
        if self._is_complete or self._refusal or (len(self._body) > SMALL_BYTES and not self._is_uploading):
            self.wake()
        if not is_last or len(self._body) > SMALL_BYTES:
            self._charge()

    @property
    def is_receiving(self) -> bool:
        return not self._is_complete

    def can_send(self) -> bool:
        """Returns whether the flow-control windows allow what the responder waits to send."""
        return not self.has_responded or self._http.count_sendable(self._stream) > 0

    def wake(self) -> None:
        if self._woken is not None and not self._woken.done():
            self._woken.set_result(None)

    def abort(self, code: int = frames.CANCEL) -> None:
        """Resets the stream, and ends the task."""
        if not self._is_aborted:
            self._is_aborted, self._body = True, bytearray()
            self._account.close()
            self._connection.dismiss(self)
            self._http.reset(self._stream, code)
            self._connection.send_soon()
            self._connection.end_stream(self._stream)
            self.task.cancel()

    # -- serving streams

    async def _serve(self) -> None:
        connection, account = self._connection, self._account
        connection.shared.starting.discard(self)
        try:
            while True:
                await self._answer()
                if not self._is_complete:
                    await self._linger()
                if self._is_aborted:
                    return
                self._refusal, self._announced_bytes = None, 0
                if self._body:
                    self._body = bytearray()
                if account.held:
                    account.end_hold()
                if account.reserved:
                    account.release()
                if account.charged:
                    account.charge(0)
                connection.end_stream(self._stream)
                if not connection.keep(self):
                    return
                self._woken = connection.loop.create_future()
                await self._woken
        except (ConnectionError, TimeoutError) as error:
            log.debug("%s: a response ends early: %r", connection.remote, error)
            self.abort(frames.INTERNAL_ERROR)
        except Exception:
            log.exception("a stream from %s failed", connection.remote)
            self.abort(frames.INTERNAL_ERROR)  # the client must not mistake this for the end of the response

    def _end(self, task: asyncio.Task[None]) -> None:
        """Runs after the task, even if it was canceled before its first step."""
        self.abort()
        self._account.release()
        self._connection.forget(self)
        drop_cancellation(task)
        del self.task  # the traceback of its cancellation refers to this object

    async def _answer(self) -> None:
        connection, head, self._head = self._connection, self._head, None
        if head is not None and not self._is_complete and self._announced_bytes <= SMALL_BYTES:
            await self._wait_for_body(head.headers, SMALL_BYTES)
        if head is None or self._refusal is not None:
            response = error_response(from_status(self._refusal or {}, 400))
        else:
            raw_path, path, query = http_head.target(head.target.encode())
            request = Request(
                head.method,
                path,
                query,
                head.headers,
                b"",
                connection.remote,
                raw_path,
                connection.certificate,
                repeated=head.repeated,
                account=self._account,
            )
            if not self._is_complete or len(self._body) > SMALL_BYTES:
                request.receive_body = self._receive_body
                self._charge()
            elif self._body:
                request.body = self._pop_body()
            answered = await answer(connection.shared.handler, request)
            response = answered if isinstance(answered, Response) else error_response(BadRequest(_NO_UPGRADE))
        await self._respond(response, is_bodiless=head is not None and head.method == "HEAD")

    # -- receiving the body

    async def _receive_body(self, request: Request) -> None:
        """Returns when the request has its body. Raises ApiError."""
        await self._account.reserve(self._announced_bytes or self._connection.shared.body_max_bytes)
        self._is_uploading = True
        try:
            self._http.open_window(self._stream, frames.WINDOW_MAX_BYTES)  # `_check_size` limits the body
            self._connection.send_soon()
            await self._wait_for_body(request.headers, self._connection.shared.body_max_bytes)
        finally:
            self._is_uploading = False
        if self._refusal is not None:
            raise from_status(self._refusal, 400)
        request.body, request.receive_body = self._pop_body(), None

    async def _wait_for_body(self, headers: Mapping[str, str], size_max_bytes: int) -> None:
        """Returns when the body is complete, larger than `size_max_bytes`, or refused."""
        if self._is_complete or self._refusal is not None:
            return
        if not self._body and headers.get("expect", "").lower() == "100-continue":
            self._http.send_headers(self._stream, _CONTINUE)
            self._connection.send_soon()
        self._charge()
        timer = self._connection.loop.call_later(BODY_READ_S, self._time_out)
        try:
            while not self._is_complete and self._refusal is None and len(self._body) <= size_max_bytes:
                await self._sleep()
        finally:
            timer.cancel()

    async def _linger(self) -> None:
        """Drops the rest of a body for a while, and then resets the stream (RFC 9113 §8.1).

        curl 7.88 discards a response if the reset arrives together with it.
        """
        self._refuse(BadRequest("the request is answered"))
        self._account.release()
        self._charge()
        with suppress(TimeoutError):
            async with asyncio.timeout(LINGER_S):
                while not self._is_complete:
                    await self._sleep()
        self._http.reset(self._stream, frames.NO_ERROR)
        self._connection.send_soon()

    def _time_out(self) -> None:
        self._refuse(Timeout("the request's body did not arrive in time"))
        self.wake()

    def _check_size(self) -> None:
        size_bytes, limit_bytes = len(self._body), self._connection.shared.body_max_bytes
        is_short = self._is_complete and size_bytes < self._announced_bytes
        if max(size_bytes, self._announced_bytes) > limit_bytes:
            self._refuse(build_body_error(limit_bytes))
        elif is_short or (self._has_length and size_bytes > self._announced_bytes):
            self._refuse(BadRequest("the size of the request's body differs from its content-length"))

    def _refuse(self, error: ApiError) -> None:
        self._refusal, self._body = error.status(), bytearray()

    def _pop_body(self) -> bytes:
        body, self._body = bytes(self._body), bytearray()
        if self._account.charged:
            self._account.charge(PARSED_FACTOR * self._head_bytes if self._head_bytes > SMALL_BYTES else 0)
        return body

    def _charge(self) -> None:
        """Reports the bytes to the budget that wait for the client and have no reservation."""
        held_bytes = max(len(self._body) + self._blocked_bytes - self._account.reserved, 0)
        self._account.charge(STREAM_BYTES + PARSED_FACTOR * self._head_bytes + held_bytes)

    def _sleep(self) -> asyncio.Future[None]:
        self._woken = self._connection.loop.create_future()
        return self._woken

    # -- sending the response

    async def _respond(self, response: Response, *, is_bodiless: bool) -> None:
        connection, http, stream, body = self._connection, self._http, self._stream, response.body
        fields = [(":status", str(response.status)), ("date", connection.shared.date_text(connection.loop.time()))]
        if response.status in http_head.BODILESS:
            is_bodiless = True
        else:
            if response.content_type:
                fields.append(("content-type", response.content_type))
            if isinstance(body, bytes):
                fields.append(("content-length", str(len(body))))
        block = encode_response([*fields, *response.headers.items(), *response.repeated])
        if not isinstance(body, bytes):
            return await self._send_chunks(block, body, is_bodiless=is_bodiless)
        if connection.is_paused:
            await self._wait_sendable(len(body))
        is_bodiless, self.has_responded = is_bodiless or not body, True
        http.send_headers(stream, block, end=is_bodiless)
        if is_bodiless:
            connection.send_soon(len(block))
        elif not self._try_send(body, is_last=True):
            await self._send_slices(body, is_last=True)
        return None

    async def _send_chunks(self, block: bytes, chunks: AsyncIterator[bytes], *, is_bodiless: bool) -> None:
        """Sends chunks as they arrive. The iterator waits while the client reads slowly, and is always closed."""
        connection, http, stream = self._connection, self._http, self._stream
        try:
            if connection.is_paused:
                await self._wait_sendable(0)
            self.has_responded = True
            http.send_headers(stream, block, end=is_bodiless)
            connection.send_soon(len(block))
            if is_bodiless:
                return
            async for chunk in chunks:
                if chunk and not self._try_send(chunk, is_last=False):
                    await self._send_slices(chunk, is_last=False)
                del chunk  # the next one may take hours
            http.send_data(stream, b"", end=True)
            connection.send_soon()
        finally:
            close = getattr(chunks, "aclose", None)
            if close is not None:
                await close()

    def _try_send(self, data: bytes, *, is_last: bool) -> bool:
        """Sends small data and returns true, unless the responder would have to wait."""
        size_bytes = len(data)
        if (
            self._connection.is_paused
            or size_bytes > SLICE_BYTES
            or size_bytes > self._http.count_sendable(self._stream)
        ):
            return False
        self._http.send_data(self._stream, data, end=is_last)
        self._connection.send_soon(size_bytes)
        return True

    async def _send_slices(self, data: bytes, *, is_last: bool) -> None:
        connection, http, stream = self._connection, self._http, self._stream
        rest, pace = memoryview(data), Pace()
        while rest:
            if pace.is_due():
                await pace.pause()
            if connection.is_paused or not self.can_send():
                await self._wait_sendable(len(data))
            size_bytes = min(len(rest), http.count_sendable(stream), SLICE_BYTES)
            http.send_data(stream, rest[:size_bytes], end=is_last and size_bytes == len(rest))
            connection.send_soon(size_bytes)
            rest = rest[size_bytes:]

    async def _wait_sendable(self, held_bytes: int) -> None:
        """Waits for the windows and the transport. Raises TimeoutError if the client reads nothing for a long time."""
        connection = self._connection
        connection.send_soon()  # the headers need no window
        connection.blocked[self], self._blocked_bytes = None, held_bytes
        try:
            self._charge()
            async with asyncio.timeout(STALL_MAX_S):
                while self._is_aborted or connection.is_paused or not self.can_send():
                    await self._sleep()
                    if not self.can_send():
                        connection.wake_next()  # another stream has used the window of the connection meanwhile
        finally:
            del connection.blocked[self]
            self._blocked_bytes = 0
            connection.wake_next()
        if self._body or self._head_bytes > SMALL_BYTES:
            self._charge()
        else:
            self._account.charge(0)
