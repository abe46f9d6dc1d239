"""Clock and random source that components receive as arguments.

Code in this package does not read a clock or a random source directly. It uses an `Env`. In production, `Env` contains
the system's clock and random source. On a virtual-time event loop (`tests.support.faults.virtual`) the clock follows `loop.time()`
and the random source has a seed, so that a test can replay a whole cluster.

There are two kinds of delays:

    clock.call_later, Env.sleep        until something becomes due in the cluster: a CronJob, a lease, a retry. These
                                       delays end earlier if a test advances the cluster's clock.
    asyncio.sleep, asyncio.timeout     how long to wait for a peer or for data. They follow the running event loop.
"""

import asyncio
import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Protocol


class Timer(Protocol):
    def cancel(self) -> None: ...


class Clock(Protocol):
    def now(self) -> datetime:
        """Returns the wall clock's time as an aware datetime in UTC."""
        ...

    def monotonic(self) -> float:
        """Returns seconds that never decrease. Only differences between two values are meaningful."""
        ...

    def boottime(self) -> float:
        """Returns seconds like `monotonic`, but includes the time in which the machine was suspended."""
        ...

    def call_later(self, delay_s: float, callback: Callable[[], object], *, is_routine: bool = False) -> Timer:
        """Calls `callback` on the running event loop when `monotonic` has increased by `delay_s`.

        `is_routine` marks a periodic check that changes nothing if all is well. If a test advances the clock by hours,
        such a check runs once instead of at each of its times.
        """
        ...


class LoopTimers:
    """Implements `call_later` for clocks that advance at the speed of the event loop."""

    def call_later(self, delay_s: float, callback: Callable[[], object], *, is_routine: bool = False) -> Timer:
        return asyncio.get_running_loop().call_later(delay_s, callback)


class SystemClock(LoopTimers):
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()

    def boottime(self) -> float:
        # On macOS, CLOCK_MONOTONIC includes the time of sleep.
        return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class LoopClock(LoopTimers):
    """Clock that follows the time of the running event loop, which may be virtual. `epoch` is the wall clock's time at
    loop time 0.
    """

    def __init__(self, epoch: datetime) -> None:
        self._epoch = epoch

    def now(self) -> datetime:
        return self._epoch + timedelta(seconds=self.monotonic())

    def monotonic(self) -> float:
        return asyncio.get_running_loop().time()

    def boottime(self) -> float:
        return self.monotonic()


@dataclass(frozen=True)
class Env:
    """The environment of a component: clock, random source, and failures of its tasks."""

    clock: Clock = field(default_factory=SystemClock)
    rng: random.Random = field(default_factory=random.SystemRandom)
    failures: dict[str, str] = field(default_factory=dict)
    """Long-lived tasks of this process that ended unexpectedly, with the reason. `supervision` updates this dictionary
    and the health endpoints report it.
    """

    async def sleep(self, delay_s: float, *, is_routine: bool = False) -> None:
        """Returns when the clock has advanced by `delay_s`. `is_routine` has the meaning of `Clock.call_later`."""
        over = asyncio.Event()
        timer = self.clock.call_later(delay_s, over.set, is_routine=is_routine)
        try:
            await over.wait()
        finally:
            timer.cancel()

    def uid(self) -> str:
        """Returns a random UUID (version 4) in the API's text form."""
        bits = self.rng.getrandbits(128)
        # RFC 9562 §5.4: the version in the 13th digit, the variant in the 17th.
        digits = f"{bits & ~(0xF << 76) & ~(0x3 << 62) | 0x4 << 76 | 0x2 << 62:032x}"
        return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"
