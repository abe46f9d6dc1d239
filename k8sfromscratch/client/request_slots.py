"""Limits the concurrent requests of a client, so that a few open connections serve all of them.

This client uses HTTP/1.1, so each concurrent request needs its own connection, and a TLS handshake costs more than a
request. More concurrent requests do not end sooner either: they wait in the apiserver and delay those of other clients.

    a slot is free                        the request starts
    all slots are in use                  it waits for one, in the order of arrival
    a request has run for HELD_MAX_S      it is slow, and passes its slot on, unless SLOW_MAX requests have done so

Because of the last rule, requests that wait for a slow webhook do not block the others. Watches need no slot.
"""

import asyncio
from collections import deque

SLOTS = 16
HELD_MAX_S = 0.25
SLOW_MAX = 240
"""More than the writes that an apiserver runs at the same time. Further requests would only wait there."""


class RequestSlots:
    """`async with slots:` encloses one request. A task has one request at a time."""

    def __init__(self, count: int = SLOTS) -> None:
        self._count = count
        self._holders: dict[object, float] = {}
        """The tasks that have a slot, and since when by the event loop's clock. The oldest is the first."""
        self._slow: set[object] = set()
        self._waiting: deque[tuple[object, asyncio.Future[None]]] = deque()
        self._timer: asyncio.TimerHandle | None = None

    def create_separate(self) -> "RequestSlots":
        """Returns the same number of free slots, for another client."""
        return RequestSlots(self._count)

    async def __aenter__(self) -> None:
        loop = asyncio.get_running_loop()
        started: asyncio.Future[None] = loop.create_future()
        self._waiting.append((asyncio.current_task(), started))
        self._start_waiting()
        try:
            await started
        except asyncio.CancelledError:
            self._end()  # it may have been started and canceled in the same turn of the event loop
            raise

    async def __aexit__(self, *_: object) -> None:
        self._end()

    def _end(self) -> None:
        task = asyncio.current_task()
        self._holders.pop(task, None)
        self._slow.discard(task)
        self._start_waiting()

    def _start_waiting(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        while self._waiting:
            task, started = self._waiting[0]
            if not started.done():
                if len(self._holders) == self._count and not self._free_slot():
                    return
                self._holders[task] = asyncio.get_running_loop().time()
                started.set_result(None)
            self._waiting.popleft()

    def _free_slot(self) -> bool:
        """Frees the slot of the oldest request if it is slow. Otherwise returns false, and tries again when it is."""
        if len(self._slow) == SLOW_MAX:
            return False
        loop, (oldest, since_s) = asyncio.get_running_loop(), next(iter(self._holders.items()))
        if loop.time() < since_s + HELD_MAX_S:
            self._timer = loop.call_at(since_s + HELD_MAX_S, self._start_waiting)
            return False
        del self._holders[oldest]
        self._slow.add(oldest)
        return True
