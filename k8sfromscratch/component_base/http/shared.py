"""The limits and the state that all connections of a server share, with HTTP/1.1 and with HTTP/2."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import field
from email.utils import formatdate
from typing import Protocol, get_args

from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.http.budget import Budget, Party
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.memory import release_free_pages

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
"""Time for a client to read the last error response after it has stopped sending. Closing a connection that has unread
input would reset it, and the client would lose the response.
"""
RELEASE_EVERY = 100
"""So many closed connections leave up to 40 MB of free pages between the buffers of others."""
STRANGER_BYTES = 24 * 1024
"""The charge for a connection without an authenticated request. A server keeps about 2,000 of them."""
UNREAD_BYTES, UNSENT_BYTES = 384 * 1024, 192 * 1024
"""The charges for the full buffers of TLS and of the transport, in each direction."""
EXCHANGE_BYTES, PARSED_FACTOR = 1024, 4
"""Estimates of the memory of a parsed request: a fixed part, and a multiple of its size."""
FREE_BYTES, FREE_EVENTS = 512, 16
"""In `ReadTurns`, shorter input does not wait. Small input counts only if it has so many events."""
EVENTS_MAX, EVENT_BYTES = 250, 4096
"""The work of one turn, and the bytes that cost as much as one event."""


class ReadTurns:
    """Lets connections that receive much data take turns, so that a turn of the event loop stays short.

    The loop otherwise processes the input of all sockets in each turn, and a new client needs about ten turns for its first
    response. Work is counted in events of the protocol, so a run on virtual time depends only on its seed.
    """

    def __init__(self) -> None:
        self._events, self._is_scheduled = 0, False
        self.waiting = deque[Callable[[], None]]()
        """While `is_spent`, a connection stops reading, and adds the function that processes its input later."""

    @property
    def is_spent(self) -> bool:
        return self._events >= EVENTS_MAX

    def count(self, size_bytes: int, events: int) -> None:
        self._events += 1 + events + size_bytes // EVENT_BYTES
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._begin_turn)

    def _begin_turn(self) -> None:
        self._events, self._is_scheduled = 0, False
        if self.waiting:
            self.count(0, 0)  # a further turn follows, also if a connection fails
        while self.waiting and not self.is_spent:
            self.waiting.popleft()()


class OpenConnection(Protocol):
    """The methods with which a server ends a connection."""

    def list_tasks(self, *, only_busy: bool) -> list[asyncio.Task[None]]: ...

    def close_idle(self) -> None:
        """Closes the connection now, or after the requests that are being answered."""

    def abort(self) -> None: ...


@mutable_record
class Shared:
    """State that all connections of a server share."""

    handler: Handler
    body_max_bytes: int
    open: set[OpenConnection] = field(default_factory=set)
    budgets: dict[Party, Budget] = field(default_factory=lambda: {party: Budget() for party in get_args(Party)})
    starting: set[object] = field(default_factory=set)
    """The responders of HTTP/2 whose task has not run yet, so that no budget knows their request."""
    idle: set[object] = field(default_factory=set)
    """The responders of HTTP/2 that wait for their next stream."""
    read_turns: ReadTurns = field(default_factory=ReadTurns)
    draining: bool = False
    empty: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the last connection of a draining server is closed."""
    _closed: int = 0
    _date: tuple[int, bytes, str] = (-1, b"", "")

    def forget(self, connection: OpenConnection) -> None:
        self.open.discard(connection)
        self._closed += 1
        if self._closed % RELEASE_EVERY == 0:
            release_free_pages()
        if self.draining and not self.open:
            self.empty.set()

    def date(self, now_s: float) -> bytes:
        """Returns the Date header line. It is formatted once a second."""
        if int(now_s) != self._date[0]:
            text = formatdate(usegmt=True)
            self._date = (int(now_s), f"Date: {text}\r\n".encode(), text)
        return self._date[1]

    def date_text(self, now_s: float) -> str:
        """Returns the value of the Date header."""
        if int(now_s) != self._date[0]:
            self.date(now_s)
        return self._date[2]


def drop_cancellation(task: asyncio.Task[None]) -> None:
    """Lets an ended task forget its CancelledError, which it keeps until a caller reads it.

    Since Python 3.14, the frame of `asyncio.wait` refers to its task, so the error's traceback forms a cycle.
    """
    if task.cancelled():
        with suppress(asyncio.CancelledError):
            task.result()
