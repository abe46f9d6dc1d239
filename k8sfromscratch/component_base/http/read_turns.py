"""Lets connections that receive much data take turns, so that a turn of the event loop stays short.

The loop otherwise processes the input of all sockets in each turn, and a new client needs about ten turns for its first
response. Work is counted in events of the protocol, so a run on virtual time depends only on its seed.
"""

import asyncio
from collections import deque
from collections.abc import Callable

FREE_BYTES = 16 * 1024
"""Shorter input neither waits nor counts. A crowd of small requests costs less if most of them are refused at once."""
EVENTS_MAX, EVENT_BYTES = 250, 4096
"""The work of one turn, and the bytes that cost as much as one event."""


class ReadTurns:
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
