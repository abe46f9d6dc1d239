"""A gRPC client channel on asyncio: calls and streams of `core.protocols.rpc.grpc` over a socket, with reconnection.

One connection carries all calls. When it breaks, all active calls fail with Unavailable. The next call connects to
the first endpoint that accepts a connection. If none does, the pause before the next attempt doubles up to a limit.

With several endpoints, the channel also changes to the next one after a call fails with Unavailable. A member that is
cut off from the others accepts connections and keeps watches open, but never sends new events. A client that stayed
connected to it would work with outdated data. Other active calls may still finish there: a new leader fails a read, but
commits most writes.

An election is no reason to leave a member that works, because the next endpoint may be the dead leader. So a read that
fails with `LEADER_CHANGED` is repeated, and a failure does not count if a later call has already succeeded.
"""

import asyncio
import ssl
from collections import deque
from collections.abc import AsyncIterator, Sequence
from typing import NamedTuple, cast
from urllib.parse import SplitResult, urlsplit

from k8sfromscratch.component_base.http.sockets import watch_peer
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.interface import Unavailable

CONNECT_S = 5.0
CALL_S = 10.0
"""Timeout of a unary call. It exceeds the time that a healthy store needs under load, and that of a leader election.
"""
ACK_S = 0.02
"""Acknowledgements (pings, settings, window updates) are sent with the next request, or after this time.

grpc-go sends a ping with almost every request to measure the link. Immediate responses woke both sides once more per
call. The flow-control windows are large enough for this delay.
"""
CLOSE_S = 1.0
"""How long to wait for the other side's end of the TLS connection."""
PAUSE_FIRST_S = 0.05
PAUSE_MAX_S = 2.0
PING_EVERY_S = 10.0
"""After this time without data on a connection with active calls, the channel sends a ping. After the same time
without a response it closes the connection, because a machine without power cannot do so.

etcd closes connections with pings more often than every 5 s, or without active calls.
"""
UNACKNOWLEDGED_S = 3.0
"""The channel tries its other endpoints if another machine acknowledges no data for this time. The kernel of a busy
server still acknowledges them.
"""
LEADER_CHANGED = "etcdserver: leader changed"
"""etcd returns this error only for calls that have changed nothing."""
ELECTION_REPEATS_MAX = 4
"""One election can fail a read twice: when the member loses its leader, and when it learns of the new one."""
STREAM_QUEUE_MAX = 100_000
"""The number of unread messages after which a stream is canceled."""


class RpcError(Exception):
    """The server ended a call with a status other than OK."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code, self.text = code, text


class IncomingStream:
    """The received messages of a streaming call in order, followed by its end."""

    def __init__(self, channel: "_Connection", stream: int) -> None:
        self._channel, self._stream = channel, stream
        self._messages: deque[bytes] = deque()
        self._filled = asyncio.Event()
        self._end: Exception | None = None

    def put(self, message: bytes) -> None:
        if len(self._messages) >= STREAM_QUEUE_MAX:
            self.finish(Unavailable("a stream's reader fell too far behind"))
            self._channel.cancel(self._stream)
            return
        self._messages.append(message)
        self._filled.set()

    def finish(self, error: Exception) -> None:
        if self._end is None:
            self._end = error
            self._filled.set()

    def send(self, message: bytes) -> None:
        self._channel.send(self._stream, message)

    def cancel(self) -> None:
        self._channel.cancel(self._stream)

    async def __aiter__(self) -> AsyncIterator[bytes]:
        """Yields messages. The iteration ends after the status OK, and raises RpcError or Unavailable otherwise."""
        while True:
            while self._messages:
                yield self._messages.popleft()
            if self._end is not None:
                if isinstance(self._end, RpcError) and self._end.code == grpc.OK:
                    return
                raise self._end
            self._filled.clear()
            await self._filled.wait()


class _Call(NamedTuple):
    """An active unary call. `end_s` is its deadline on the event loop's clock."""

    answer: asyncio.Future[bytes]
    method: str
    end_s: float


class _Connection(asyncio.Protocol):
    def __init__(self, authority: str, *, secure: bool, call_s: float) -> None:
        self._call_s = call_s
        self.rpc = grpc.GrpcClient(authority, secure=secure)
        self._transport: asyncio.Transport | None = None
        self._unary: dict[int, _Call] = {}
        self._call_timer: asyncio.TimerHandle | None = None
        self._ack_timer: asyncio.TimerHandle | None = None
        self._answers: dict[int, bytes] = {}
        self._streams: dict[int, IncomingStream] = {}
        self._flushing = False
        self._usable = True
        self._is_draining = False
        self.lost = asyncio.Event()
        self.last_served = 0
        """The stream of the newest call that has succeeded."""
        self._heard = self._asked = False
        self._timer: asyncio.TimerHandle | None = None

    @property
    def usable(self) -> bool:
        return self._usable and not self.rpc.http.is_exhausted

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._timer = asyncio.get_running_loop().call_later(PING_EVERY_S, self._watch_over)
        self._flush()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        for timer in (self._timer, self._call_timer, self._ack_timer):
            if timer is not None:
                timer.cancel()
        self.lost.set()
        self._fail_all(f"the connection to the store was lost: {exc or 'closed by the server'}")

    def data_received(self, data: bytes) -> None:
        self._heard = True
        streamed: list[grpc.Message | grpc.Finished] = []
        for event in self.rpc.receive(data):
            if isinstance(event, grpc.Message):
                if event.stream in self._unary:
                    self._answers[event.stream] = event.data
                elif event.stream in self._streams:
                    streamed.append(event)
            elif isinstance(event, grpc.Finished):
                if event.stream in self._unary:
                    self._finished(event.stream, event.code, event.text)
                else:
                    streamed.append(event)
            else:
                self._usable = False
                if event.fatal:
                    self._fail_all(f"the store closed the connection: {event.reason}")
                    self.close()
        # The events of a write arrive just before its response. Process the response first, because a caller waits for
        # it.
        for event in streamed:
            if isinstance(event, grpc.Finished):
                self._finished(event.stream, event.code, event.text)
            elif (incoming := self._streams.get(event.stream)) is not None:
                incoming.put(event.data)
        self._abort_if_drained()
        if self.rpc.http.has_output and self._ack_timer is None:
            self._ack_timer = asyncio.get_running_loop().call_later(ACK_S, self._flush_acks)

    def _flush_acks(self) -> None:
        self._ack_timer = None
        self._flush()

    def call(self, method: str, message: bytes) -> "tuple[int, asyncio.Future[bytes]]":
        """Starts a call. Returns its stream and the future response. A caller that stops waiting cancels the stream."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[bytes] = loop.create_future()
        stream = self.rpc.call(method)
        self._unary[stream] = _Call(future, method, loop.time() + self._call_s)
        if self._call_timer is None:
            self._call_timer = loop.call_later(self._call_s, self._end_overdue)
        self.rpc.send(stream, message, end=True)
        if len(self._unary) == 1:
            self._flush()  # a single call: waiting for others until the end of this turn would make it 10 % slower
        else:
            self._flush_soon()
        return stream, future

    def _end_overdue(self) -> None:
        """Fails calls after their deadline.

        One timer serves all calls, because they end in the order of their start. A timer per call took as much time as
        the call's frames.
        """
        self._call_timer, loop = None, asyncio.get_running_loop()
        for stream, call in list(self._unary.items()):
            left_s = call.end_s - loop.time()
            if left_s > 0:
                self._call_timer = loop.call_later(left_s, self._end_overdue)
                return
            self.cancel(stream)
            if not call.answer.done():
                problem = f"no response of the store to {call.method} within {self._call_s:g} s"
                call.answer.set_exception(Unavailable(problem))

    def open(self, method: str) -> IncomingStream:
        stream = self.rpc.call(method)
        incoming = self._streams[stream] = IncomingStream(self, stream)
        self._flush_soon()
        return incoming

    def send(self, stream: int, message: bytes) -> None:
        self.rpc.send(stream, message)
        self._flush_soon()

    def cancel(self, stream: int) -> None:
        self._unary.pop(stream, None)
        self._answers.pop(stream, None)
        self._streams.pop(stream, None)
        self.rpc.cancel(stream)
        self._flush_soon()
        self._abort_if_drained()

    def close(self) -> None:
        self._usable = False
        if self._transport is not None:
            self._transport.close()

    def drain(self, reason: str) -> None:
        """Ends the streams now, and closes the connection when the active unary calls have ended."""
        self._usable = False
        self._is_draining = True
        for stream, incoming in list(self._streams.items()):
            incoming.finish(Unavailable(reason))
            self.cancel(stream)
        self._abort_if_drained()

    def _abort_if_drained(self) -> None:
        if self._is_draining and not self._unary and self._transport is not None:
            self._transport.abort()

    def give_up(self, reason: str) -> None:
        """Fails all calls and closes the connection without waiting for the server."""
        self._fail_all(reason)
        if self._transport is not None:
            self._transport.abort()

    async def closed(self) -> None:
        self.close()
        try:
            async with asyncio.timeout(CLOSE_S):
                await self.lost.wait()
        except TimeoutError:
            if self._transport is not None:
                self._transport.abort()

    def _watch_over(self) -> None:
        if self._transport is None:
            return
        if self._asked and not self._heard:
            self.give_up(f"the store sent nothing for {2 * PING_EVERY_S:g} s")
            return
        self._asked = not self._heard and bool(self._unary or self._streams)
        if self._asked:
            self.rpc.http.ping(b"kfs-ping")
            self._flush_soon()
        self._heard = False
        self._timer = asyncio.get_running_loop().call_later(PING_EVERY_S, self._watch_over)

    def _finished(self, stream: int, code: int, text: str) -> None:
        call = self._unary.pop(stream, None)
        answer = self._answers.pop(stream, None)
        if call is not None:
            future = call.answer
            if future.done():
                return
            if code == grpc.OK and answer is not None:
                self.last_served = max(self.last_served, stream)
                future.set_result(answer)
            elif code == grpc.OK:
                future.set_exception(RpcError(grpc.INTERNAL, "the response has no message"))
            else:
                future.set_exception(RpcError(code, text))
            return
        incoming = self._streams.pop(stream, None)
        if incoming is not None:
            incoming.finish(RpcError(code, text))

    def _fail_all(self, reason: str) -> None:
        self._usable = False
        unary, self._unary = self._unary, {}
        streams, self._streams = self._streams, {}
        for call in unary.values():
            if not call.answer.done():
                call.answer.set_exception(Unavailable(reason))
        for incoming in streams.values():
            incoming.finish(Unavailable(reason))

    def _flush_soon(self) -> None:
        if not self._flushing:
            self._flushing = True
            asyncio.get_running_loop().call_soon(self._flush_later)

    def _flush_later(self) -> None:
        self._flushing = False
        self._flush()

    def _flush(self) -> None:
        data = self.rpc.http.take_output() if self._transport is not None else b""
        if data and self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)


class Channel:
    """Calls to one of several endpoints. It connects at the first call.

    `endpoints` are URLs in order of preference. https needs a TLS context, and `unix:///PATH` is a local socket.
    """

    def __init__(self, endpoints: Sequence[str], tls: ssl.SSLContext | None = None, *, call_s: float = CALL_S) -> None:
        self.connections = 0
        """Counts the successful connections."""
        self._call_s = call_s
        self._endpoints = [urlsplit(url if "//" in url else f"http://{url}") for url in endpoints]
        self._tls = tls
        self._connection: _Connection | None = None
        """The connection for new calls."""
        self._open: list[_Connection] = []
        """That connection, and older ones that still have active calls."""
        self._connecting: asyncio.Task[_Connection] | None = None
        self._attempts = 0
        """Failed attempts since the last successful connection."""
        self._place = 0
        """The position of the current endpoint in `_endpoints`."""
        self._first = 0
        """The position of the endpoint to try first at the next attempt."""
        self._closed = False

    async def call(self, method: str, message: bytes, *, repeats: int = 0) -> bytes:
        """Calls a unary method and returns the response. Raises RpcError, Unavailable.

        Repeats a call if it has crossed an election, and once if it has crossed the GOAWAY of a server that stops.
        """
        connection = self._connection
        if connection is None or not connection.usable or self._closed:
            try:
                async with asyncio.timeout(CALL_S):
                    connection = await self._connected()
            except TimeoutError as error:
                raise Unavailable(f"cannot connect to the store within {CALL_S:g} s") from error
        stream, answer = connection.call(method, message)
        try:
            return await answer
        except asyncio.CancelledError:
            connection.cancel(stream)
            raise
        except (RpcError, Unavailable) as error:
            is_refused = str(error) == grpc.REFUSED and not connection.usable
            if (is_refused and not repeats) or (str(error) == LEADER_CHANGED and repeats < ELECTION_REPEATS_MAX):
                return await self.call(method, message, repeats=repeats + 1)
            if (isinstance(error, Unavailable) or error.code == grpc.UNAVAILABLE) and connection.last_served < stream:
                self._leave(connection, str(error))
            raise

    async def open(self, method: str) -> IncomingStream:
        """Starts a streaming call. Raises Unavailable."""
        return (await self._connected()).open(method)

    def _leave(self, connection: _Connection, reason: str) -> None:
        """Drains the connection so that the next call uses another endpoint, if there is one."""
        if len(self._endpoints) > 1 and connection is self._connection and connection.usable:
            self._first = (self._place + 1) % len(self._endpoints)
            connection.drain(f"left the store at {self._endpoints[self._place].geturl()}: {reason}")

    async def close(self) -> None:
        self._closed = True
        if self._connecting is not None:
            self._connecting.cancel()
            await asyncio.wait([self._connecting])
        await asyncio.gather(*(connection.closed() for connection in self._open if not connection.lost.is_set()))

    async def _connected(self) -> _Connection:
        if self._closed:
            raise Unavailable("the store's client is closed")
        if self._connection is not None and self._connection.usable:
            return self._connection
        if self._connecting is None:
            self._connecting = asyncio.get_running_loop().create_task(self._connect())
            self._connecting.add_done_callback(self._settle)
        try:
            return await asyncio.shield(self._connecting)
        except asyncio.CancelledError as error:
            task = asyncio.current_task()
            if self._closed and task is not None and not task.cancelling():
                # `close` canceled the connection attempt, not the caller's task.
                raise Unavailable("the store's client is closed") from error
            raise

    def _settle(self, task: "asyncio.Task[_Connection]") -> None:
        self._connecting = None
        if not task.cancelled():
            task.exception()  # mark it as retrieved: all waiting callers have received it

    async def _connect(self) -> _Connection:
        if self._attempts:
            await asyncio.sleep(backoff_s(PAUSE_FIRST_S, PAUSE_MAX_S, doublings=self._attempts))
        self._attempts += 1
        problems = []
        for step in range(len(self._endpoints)):
            place = (self._first + step) % len(self._endpoints)
            try:
                connection = await self._dial(self._endpoints[place])
            except Unavailable as error:
                problems.append(error)
                continue
            self._attempts, self._place, self._first = 0, place, 0
            self._connection = connection
            self.connections += 1
            self._open = [each for each in self._open if not each.lost.is_set()] + [connection]
            return connection
        raise Unavailable("; ".join(map(str, problems))) from problems[0]

    async def _dial(self, endpoint: SplitResult) -> _Connection:
        """Connects to one endpoint. Raises Unavailable."""
        secure = endpoint.scheme == "https"
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(CONNECT_S):
                if endpoint.scheme == "unix":
                    _, connection = await loop.create_unix_connection(
                        lambda: _Connection("localhost", secure=False, call_s=self._call_s), endpoint.path
                    )
                else:
                    transport, connection = await loop.create_connection(
                        lambda: _Connection(endpoint.netloc, secure=secure, call_s=self._call_s),
                        endpoint.hostname or "",
                        endpoint.port or 2379,
                        ssl=self._tls if secure else None,
                    )
                    if len(self._endpoints) > 1:
                        _watch_other_machine(transport)
        except (OSError, TimeoutError, ssl.SSLError) as error:
            raise Unavailable(f"cannot connect to the store at {endpoint.geturl()}: {error or 'timeout'}") from error
        return connection


def _watch_other_machine(transport: asyncio.BaseTransport) -> None:
    """Raises OSError if the connection has ended."""
    sock = transport.get_extra_info("socket")
    if sock is not None and sock.getpeername()[0] != sock.getsockname()[0]:
        watch_peer(sock, stall_max_s=UNACKNOWLEDGED_S)
