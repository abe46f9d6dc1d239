"""Clock of an embedded cluster that a test can advance.

    call_later(3600, sync) ──► a timer of the event loop, due in one real hour
    advance(3600, …)       ──► the timer is due now

Only what belongs to the cluster's time uses `call_later`: CronJobs, leases, retries, simulated pods. Time limits of
connections and requests follow the event loop, so that an advance interrupts no client.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta

from k8sfromscratch.component_base.clock import Clock, Timer

ROUNDING_S = 1e-6
"""Added to each step, so that rounding errors do not leave the clock slightly before a timer's time."""


class AdjustableClock(Clock):
    """A clock that follows the system's clock. Tests can advance it, and it then stays ahead.

    While `advance` runs, only its steps move the clock. The results then do not depend on the speed of the machine.
    """

    def __init__(self) -> None:
        self._epoch = datetime.now(UTC) - timedelta(seconds=time.monotonic())
        self._ahead_s = 0.0
        self._stopped_at_s: float | None = None
        """The time of `monotonic` while `advance` runs."""
        self._timers: dict[_Timer, None] = {}
        self._advancing = asyncio.Lock()

    def now(self) -> datetime:
        return self._epoch + timedelta(seconds=self.monotonic())

    def monotonic(self) -> float:
        return time.monotonic() + self._ahead_s if self._stopped_at_s is None else self._stopped_at_s

    def boottime(self) -> float:
        return self.monotonic()

    def call_later(self, delay_s: float, callback: Callable[[], object], *, is_routine: bool = False) -> Timer:
        timer = _Timer(self._timers, self.monotonic() + delay_s, callback, is_routine)
        if self._stopped_at_s is None:
            timer.start(delay_s)
        return timer

    async def advance(self, seconds: float, wait_quiet: Callable[[], Awaitable[None]]) -> None:
        """Advances the clock in steps from one timer to the next.

        Routine timers that exist before the first step are called in time, because a test may have changed what they
        check. Later ones do not limit a step. Those that are due after it are called first, each one once.

        `wait_quiet` returns when everything that a timer has caused is done.
        """
        async with self._advancing:
            now_s = self._stopped_at_s = self.monotonic()
            end_s = now_s + seconds
            timely = set(self._timers)
            for timer in timely:
                timer.stop()
            try:
                await wait_quiet()
                while now_s < end_s:
                    limiting = (timer.due_s for timer in self._timers if not timer.is_routine or timer in timely)
                    next_s = min(limiting, default=math.inf)
                    now_s = self._stopped_at_s = max(now_s, min(next_s, end_s)) + ROUNDING_S
                    for timer in self._due(is_routine=True):
                        timer.call()
                        await wait_quiet()
                    for timer in self._due(is_routine=False):
                        timer.call()
                    await wait_quiet()
            finally:
                self._ahead_s, self._stopped_at_s = now_s - time.monotonic(), None
                for timer in list(self._timers):
                    timer.start(max(timer.due_s - now_s, 0.0))

    def _due(self, *, is_routine: bool) -> "list[_Timer]":
        now_s = self.monotonic()
        due = [timer for timer in self._timers if timer.is_routine == is_routine and timer.due_s <= now_s]
        return sorted(due, key=lambda timer: timer.due_s)


class _Timer:
    def __init__(
        self, timers: "dict[_Timer, None]", due_s: float, callback: Callable[[], object], is_routine: bool
    ) -> None:
        self.due_s, self.is_routine = due_s, is_routine
        self._timers, self._callback = timers, callback
        self._handle: asyncio.TimerHandle | None = None
        timers[self] = None

    def start(self, delay_s: float) -> None:
        self._handle = asyncio.get_running_loop().call_later(delay_s, self.call)

    def stop(self) -> None:
        if self._handle is not None:
            self._handle.cancel()

    def cancel(self) -> None:
        self._timers.pop(self, None)
        self.stop()

    def call(self) -> None:
        """Does nothing if the timer was called or canceled before."""
        if self in self._timers:
            self.cancel()
            self._callback()
