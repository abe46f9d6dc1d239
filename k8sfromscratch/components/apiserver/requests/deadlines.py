"""Limits the duration of requests, with one timer for all of them.

By default, requests have the same time limit, so they expire in the order in which they started. A dict contains them
in this order, and the timer is set for the first one. One `asyncio.timeout` for each request would take a tenth of the
time of a GET. Only requests with the parameter `timeout` also have a timer of their own.
"""

import asyncio
from collections.abc import Awaitable
from types import TracebackType
from typing import TypeVar

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.times import parse_signed_duration_s
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests.terminations import TimeLimitExceeded

T = TypeVar("T")


def read_timeout_s(request: Request) -> float | None:
    """Returns the time limit in the parameter `timeout`, or None if it is absent or not positive. Raises BadRequest."""
    values = request.query.get("timeout")
    if not values or not values[0]:
        return None
    try:
        timeout_s = parse_signed_duration_s(values[0])
    except ValueError as error:
        reason = f'time: invalid duration "{values[0]}"'
        raise BadRequest(f"invalid timeout specified in the request URL - {reason}") from error
    return timeout_s if timeout_s > 0 else None


async def finish_within(timeout_s: float, work: Awaitable[T]) -> T:
    """Returns the result of the work. Cancels it and raises TimeLimitExceeded if it takes too long."""
    try:
        async with asyncio.timeout(timeout_s) as limit:
            return await work
    except TimeoutError as error:
        if limit.expired():
            raise TimeLimitExceeded() from error
        raise


class Deadlines:
    def __init__(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._running: dict[_Running, float] = {}
        """The running requests and the times at which they expire, by the event loop's clock. The first expires first."""
        self._timer: asyncio.TimerHandle | None = None

    def within(self) -> "_Running":
        """Returns a context manager. It cancels its body and raises TimeLimitExceeded if the body takes too long."""
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        assert task is not None
        running = _Running(task, self._running)
        self._running[running] = loop.time() + self._timeout_s
        if self._timer is None:
            self._timer = loop.call_later(self._timeout_s, self._expire, loop)
        return running

    def _expire(self, loop: asyncio.AbstractEventLoop) -> None:
        self._timer = None
        for running, end_s in self._running.items():
            left_s = end_s - loop.time()
            if left_s > 0:
                self._timer = loop.call_later(left_s, self._expire, loop)
                return
            if not running.expired:
                running.expired = True
                running.task.cancel()


class _Running:
    __slots__ = ("_all", "_cancelling", "expired", "task")

    def __init__(self, task: "asyncio.Task[object]", all_running: "dict[_Running, float]") -> None:
        self.task = task
        self.expired = False
        self._cancelling = task.cancelling()
        self._all = all_running

    def __enter__(self) -> None:
        return None

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        del self._all[self]
        # Like asyncio.timeout, this removes its own cancellation, even if the body caught it. Other cancellations remain.
        if self.expired and self.task.uncancel() <= self._cancelling and kind is asyncio.CancelledError:
            raise TimeLimitExceeded() from error
