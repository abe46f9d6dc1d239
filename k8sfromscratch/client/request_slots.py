"""Limits the concurrent requests of a client, so that a few open connections serve all of them.

In HTTP/1.1 each concurrent request needs its own connection, and a TLS handshake costs more than a request. More
concurrent requests do not end sooner either: they wait in the apiserver and delay those of other clients. HTTP/2 would need a
second server in the apiserver.

    a slot is free              the request starts
    all slots are in use        it waits for one, in the order of arrival
    it has waited WAIT_MAX_S    it starts without a slot

Because of the last rule, requests that wait for a slow webhook cannot block the others. Watches need no slot.
"""

import asyncio
from collections import deque

SLOTS = 16
WAIT_MAX_S = 0.25


class RequestSlots:
    """`async with slots:` encloses one request."""

    def __init__(self, count: int = SLOTS) -> None:
        self._count = count
        self._running = 0
        """Includes the requests that started without a slot, so it can exceed `_count`."""
        self._waiting: deque[asyncio.Future[None]] = deque()

    def create_separate(self) -> "RequestSlots":
        """Returns the same number of free slots, for another client."""
        return RequestSlots(self._count)

    async def __aenter__(self) -> None:
        if self._running < self._count:
            self._running += 1
            return
        loop = asyncio.get_running_loop()
        started: asyncio.Future[None] = loop.create_future()
        self._waiting.append(started)
        timer = loop.call_later(WAIT_MAX_S, self._start, started)
        try:
            await started
        except asyncio.CancelledError:
            if not started.cancelled():  # it was started and canceled in the same turn of the event loop
                self._end()
            raise
        finally:
            timer.cancel()
            while self._waiting and self._waiting[0].done():
                self._waiting.popleft()

    async def __aexit__(self, *_: object) -> None:
        self._end()

    def _start(self, started: "asyncio.Future[None]") -> None:
        if not started.done():
            self._running += 1
            started.set_result(None)

    def _end(self) -> None:
        self._running -= 1
        while self._waiting and self._running < self._count:
            self._start(self._waiting.popleft())
