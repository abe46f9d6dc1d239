"""Recognizes when an embedded cluster has nothing left to do before its clock advances.

All components work through requests to the apiserver. Between two requests they only compute, without waiting for
anything but the next turns of the event loop:

    request ends ──► watch event ──► informer ──► work queue ──► controller ──► next request

The cluster is therefore quiet if no request is running and none has started for some turns.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade

QUIET_TURNS = 20
"""Turns of the event loop without a request after which the cluster is quiet. A controller needs up to 4 from one
request to the next.
"""
BUSY_PAUSE_S = 0.001
"""Pause between two checks if a request waits for something outside, such as a webhook."""


class Activity:
    """Counts the requests of all clients. An open watch does not count as a running request."""

    def __init__(self, is_notifying: Callable[[], bool]) -> None:
        """`is_notifying` returns whether watchers will receive events after a short delay, or long work continues."""
        self._is_notifying = is_notifying
        self._running = self._started = 0

    def counting(self, handler: Handler) -> Handler:
        """Returns a handler that counts the requests and passes them to `handler`."""

        async def handle(request: Request) -> Response | Upgrade:
            self._running += 1
            self._started += 1
            try:
                return await handler(request)
            finally:
                self._running -= 1

        return handle

    @contextmanager
    def working(self) -> Iterator[None]:
        """Counts the block as a request. The cluster is not quiet before the block ends."""
        self._running += 1
        try:
            yield
        finally:
            self._running -= 1

    async def wait_quiet(self) -> None:
        quiet_turns = busy_turns = 0
        seen = self._started
        while quiet_turns < QUIET_TURNS:
            await asyncio.sleep(0 if busy_turns < QUIET_TURNS else BUSY_PAUSE_S)
            busy_turns = busy_turns + 1 if self._running else 0
            quiet_turns = 0 if self._running or self._started != seen else quiet_turns + 1
            seen = self._started
            if quiet_turns == QUIET_TURNS and self._is_notifying():
                await asyncio.sleep(BUSY_PAUSE_S)
                quiet_turns = 0
