"""HTTP/2 connection of a server: an asyncio protocol that answers many requests at the same time.

    bytes ─► core.protocols.rpc.http2 ─► events ─► one `Responder` for each open stream ─► frames ─► bytes

Clients in Go choose it with ALPN. They then share one connection, and notice by pings if the server is gone. Upgrades
(exec, attach, port-forward) exist only in HTTP/1.1, for which the clients open another connection.

A stream sends only what its flow-control window and the transport accept. The other bytes stay with its responder, so a
client that does not read one watch delays no other stream. Blocked streams take turns.

The connection's account in the `budget` has the bytes that all streams share: input buffers and unsent output.

With HTTP/2, each request counts like a connection, and loses only its own stream. A connection that receives large
bodies or is not read counts too, and can be lost as a whole. If all clients begin more than 250 streams at once, or the
input of 16 connections waits for its turn, each connection begins one stream at a time, and further ones get
`REFUSED_STREAM`. A client can send 64 KiB of a body before the authorization. A connection has at most 100 streams
(`--http2-max-streams-per-connection`). The apiserver closes it after 1,000 pings, empty frames or resets of unanswered
requests beyond an allowance of 200 a second.

The limit for the URL and the headers is below upstream's, because a server holds these bytes before it knows the
client. With HTTP/2, the apiserver announces the limit (`SETTINGS_MAX_HEADER_LIST_SIZE`) and answers 431 on that stream.
Above 192 KiB, it closes the connection.
"""

import asyncio
import logging
from typing import cast

from k8sfromscratch.component_base.http.budget import Account
from k8sfromscratch.component_base.http.http2_responder import Responder
from k8sfromscratch.component_base.http.listening import read_client_address
from k8sfromscratch.component_base.http.reader import HEAD_MAX_BYTES
from k8sfromscratch.component_base.http.shared import (
    FREE_BYTES,
    FREE_EVENTS,
    IDLE_S,
    LINGER_S,
    STALL_MAX_S,
    STRANGER_BYTES,
    UNSENT_BYTES,
    Shared,
)
from k8sfromscratch.component_base.http.sockets import limit_buffers, watch_peer
from k8sfromscratch.component_base.http.writer import SLICE_BYTES
from k8sfromscratch.core.protocols.rpc import frames, http2

log = logging.getLogger(__name__)

OVERHEAD_MAX, OVERHEAD_PER_S = 1000, 200
"""Limits the frames that no request needs, and the requests that are reset before their response (CVE-2023-44487). A
client that stops cancels each of its streams once, and sends a ping for each.
"""
IDLE_RESPONDERS_MAX, SERVER_IDLE_MAX = 32, 1000
"""Responders that wait for the next stream, in one connection and in all. Starting a task costs a quarter of a GET."""
SERVER_STARTING_MAX, SERVER_WAITING_MAX = 250, 16
"""The streams that all connections can begin in one turn of the event loop, and the connections that can wait in
`read_turns`. Beyond these, a connection begins one stream at a time. Further ones get REFUSED_STREAM, after which
clients repeat the request (RFC 9113 §8.7).
"""
RECEIVING_BYTES = 160 * 1024
"""The buffers of TLS for a connection that receives large bodies."""
DELAYED_COPIES = 3
"""TLS keeps two buffers as large as the input that waits."""
BACKLOG_MAX_BYTES = 256 * 1024
"""Limits the output for a client that does not read. Streams wait then, so it consists of answers to pings and the like."""


class Http2ServerConnection(asyncio.Protocol):
    def __init__(self, shared: Shared, streams_max: int) -> None:
        self.shared, self.loop = shared, asyncio.get_running_loop()
        limits = http2.Limits(
            streams=streams_max,
            frame_bytes=frames.DEFAULT_FRAME_BYTES,
            header_bytes=HEAD_MAX_BYTES,
            excess_header_bytes=HEAD_MAX_BYTES,
            stream_window_bytes=frames.DEFAULT_WINDOW_BYTES,
            is_refilled=False,
            is_lingering=True,
            cached_blocks=0,
        )
        self.http = http2.Http2Connection(client=False, limits=limits)
        self.is_paused = False
        """Whether the transport's buffer is full."""
        self.blocked: dict[Responder, None] = {}
        """The responders that wait until they can send, in the order of their turns."""
        self._responders: set[Responder] = set()
        """All whose task has not ended."""
        self._streams: dict[int, Responder] = {}
        self._idle: list[Responder] = []
        self._has_large_buffers = self._is_flush_due = self._is_going_away = self._is_lost = False
        self._unflushed_bytes = self._backlog_bytes = 0
        self._delayed = b""
        """The input that waits in `read_turns`."""
        self._overhead = 0.0
        self._overhead_at_s = self._idle_since_s = self.loop.time()
        self._timer: asyncio.TimerHandle | None = None

    # -- calls of the transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        peer, tls, sock = (transport.get_extra_info(name) for name in ("peername", "ssl_object", "socket"))
        self._transport = cast("asyncio.Transport", transport)
        self.remote = read_client_address(str(peer[0])) if peer else ""
        self.certificate: bytes | None = tls.getpeercert(binary_form=True) if tls is not None else None
        self.account = Account(self.shared.budgets, self.remote, self.abort)
        if sock is not None:
            watch_peer(sock, stall_max_s=STALL_MAX_S)
            limit_buffers(sock, self._transport)
        self.shared.open.add(self)
        self._set_timer(IDLE_S)
        self.flush()
        self._charge()

    def connection_lost(self, error: Exception | None) -> None:
        self.shared.forget(self)
        self.account.close()
        self._end_streams()

    def data_received(self, data: bytes) -> None:
        if self._is_lost:
            return
        if not self._delayed and (len(data) < FREE_BYTES or not self.shared.read_turns.is_spent):
            return self._receive(data)
        if not self._delayed:
            self.shared.read_turns.waiting.append(self._receive_delayed)
            self._transport.pause_reading()
        self._delayed += data
        return self._charge()

    def _receive_delayed(self) -> None:
        data, self._delayed = self._delayed, b""
        if not self._is_lost:
            self._receive(data)
        if not self._is_lost:
            self._transport.resume_reading()

    def _receive(self, data: bytes) -> None:
        http = self.http
        events = http.receive(data)
        if len(data) >= frames.DEFAULT_FRAME_BYTES or len(events) >= FREE_EVENTS:
            self.shared.read_turns.count(len(data), len(events))
        for event in events:
            if isinstance(event, http2.HeadersReceived):
                self._on_headers(event)
            elif isinstance(event, http2.ConnectionClosed):
                if http.closed:
                    return self._fail(event.reason)
            elif not isinstance(event, http2.PingAcknowledged) and (responder := self._streams.get(event.stream)):
                if isinstance(event, http2.DataReceived):
                    responder.add_data(event.data, event.ended)
                else:
                    http.overhead += not responder.has_responded
                    responder.abort()
            if http.overhead and not self._count_overhead():
                return None
        if http.overhead and not self._count_overhead():
            return None
        if http.has_output:
            self.flush()
        if self.blocked:
            self.wake_next()
        self._has_large_buffers |= len(data) >= frames.DEFAULT_FRAME_BYTES
        if self.account.charged or http.unfinished_bytes or len(data) >= frames.DEFAULT_FRAME_BYTES:
            self._charge()
        return None

    def pause_writing(self) -> None:
        self.is_paused = True

    def resume_writing(self) -> None:
        self.is_paused, self._backlog_bytes = False, 0
        self._charge()
        self.wake_next()

    # -- receiving

    def _on_headers(self, event: http2.HeadersReceived) -> None:
        responder = self._streams.get(event.stream)
        if responder is not None:  # trailers, which no handler reads
            self.http.overhead += 1
            return responder.add_data(b"", event.ended)
        if event.is_first and not self._is_lost:
            starting = self.shared.starting
            if self._idle:
                responder = self._idle.pop()
                self.shared.idle.discard(responder)
            elif self._is_crowded() and next(reversed(self._streams.values()), None) in starting:
                self.http.overhead += 1
                return self.http.reset(event.stream, frames.REFUSED_STREAM)
            else:
                self._responders.add(responder := Responder(self))
                starting.add(responder)
            self._streams[event.stream] = responder
            responder.begin(event)
        return None

    def _is_crowded(self) -> bool:
        shared = self.shared
        return len(shared.starting) >= SERVER_STARTING_MAX or len(shared.read_turns.waiting) >= SERVER_WAITING_MAX

    def _count_overhead(self) -> bool:
        """Adds the new overhead. Closes the connection and returns false if it exceeds the limit."""
        now_s = self.loop.time()
        self._overhead = max(self._overhead - (now_s - self._overhead_at_s) * OVERHEAD_PER_S, 0) + self.http.overhead
        self._overhead_at_s, self.http.overhead = now_s, 0
        if self._overhead <= OVERHEAD_MAX:
            return True
        reason = "too many resets, pings or other frames without a request"
        self.http.go_away(frames.ENHANCE_YOUR_CALM, reason)
        self._fail(reason)
        return False

    def _charge(self) -> None:
        size_bytes = self.http.unfinished_bytes + (STRANGER_BYTES if self.account.is_stranger else 0)
        size_bytes += DELAYED_COPIES * len(self._delayed)
        if self._has_large_buffers and any(responder.is_receiving for responder in self._streams.values()):
            size_bytes += RECEIVING_BYTES
        self.account.charge(size_bytes + (UNSENT_BYTES + self._backlog_bytes if self.is_paused else 0))

    # -- calls of the responders

    def send_soon(self, size_bytes: int = 0) -> None:
        """Writes the output, which has grown by `size_bytes`. Small outputs of several streams share one write."""
        self._unflushed_bytes += size_bytes
        if len(self._streams) <= 1 or self._unflushed_bytes >= SLICE_BYTES:
            self.flush()
        elif not self._is_flush_due:
            self._is_flush_due = True
            self.loop.call_soon(self.flush)

    def flush(self) -> None:
        self._is_flush_due, self._unflushed_bytes = False, 0
        data = self.http.take_output()
        if not data or self._is_lost:
            return
        if self.is_paused:
            self._backlog_bytes += len(data)
        self._transport.write(data)
        if self._backlog_bytes > BACKLOG_MAX_BYTES:
            self.account.evict("it sends frames but does not read the answers")
        elif self.is_paused:
            self._charge()

    def wake_next(self) -> None:
        """Continues the first blocked responder that can send. That one calls this method again."""
        if not self.is_paused:
            for responder in self.blocked:
                if responder.can_send():
                    return responder.wake()
        return None

    def end_stream(self, stream: int) -> None:
        if self._streams.pop(stream, None) is not None and not self._streams:
            self._idle_since_s = self.loop.time()
            if self._is_going_away:
                self._set_timer(LINGER_S)
        if self._has_large_buffers and self.account.charged:
            self.loop.call_soon(self._charge)  # the budget may be evicting this stream now

    def keep(self, responder: Responder) -> bool:
        """Returns true if the responder must wait for a further stream."""
        if self._is_going_away or len(self._idle) >= IDLE_RESPONDERS_MAX or len(self.shared.idle) >= SERVER_IDLE_MAX:
            return False
        self._idle.append(responder)
        self.shared.idle.add(responder)
        return True

    def dismiss(self, responder: Responder) -> None:
        """Passes no further stream to the responder."""
        if responder in self._idle:
            self._idle.remove(responder)
            self.shared.idle.discard(responder)

    def forget(self, responder: Responder) -> None:
        self._responders.discard(responder)
        self.shared.starting.discard(responder)

    # -- idle time and closing

    def list_tasks(self, *, only_busy: bool) -> list[asyncio.Task[None]]:
        return [responder.task for responder in (self._streams.values() if only_busy else self._responders)]

    def close_idle(self) -> None:
        """Sends GOAWAY, so that the client sends its next requests on another connection. The open streams continue.

        Then waits for the client to close. Closing a connection with unread input would reset it.
        """
        if not self._is_going_away:
            self._is_going_away = True
            self.http.go_away()
            self.flush()
            self._set_timer(LINGER_S)
            while self._idle:
                self._idle[-1].abort()

    def abort(self) -> None:
        self._end_streams()
        self._transport.abort()

    def _fail(self, reason: str) -> None:
        """Sends the GOAWAY of a connection error, and closes the connection."""
        log.debug("closing the HTTP/2 connection of %s: %s", self.remote, reason)
        self.flush()
        self._end_streams()
        self._transport.close()

    def _set_timer(self, delay_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None if self._is_lost else self.loop.call_later(delay_s, self._close_if_idle)

    def _close_if_idle(self) -> None:
        left_s = IDLE_S if self._streams else self._idle_since_s + IDLE_S - self.loop.time()
        if self._is_going_away and not self._streams:
            self._end_streams()
            self._transport.close()
        elif left_s <= 0:
            self.close_idle()
        else:
            self._set_timer(left_s)

    def _end_streams(self) -> None:
        self._is_lost, self._delayed = True, b""
        self._set_timer(0)
        for responder in list(self._responders):
            responder.abort()
