"""Waits and retries with a deadline. It is the only loop of the provisioner that sleeps.

    for attempt in repeat(within_s=60, every_s=0.5):
        if not (problem := find_problem()):
            break
        if attempt.is_last:
            raise StepFailed(problem)

    if not wait_until(path.exists, within_s=60, every_s=0.5):
        raise NotReady(...)

Procedures call `deployment.clock.repeat`, because tests replace that clock with a virtual one. Callers multiply their
limits by `timeout_factor`. The machine tool contains this module, so it imports only the standard library.
"""

import math
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property

TIMEOUT_FACTOR = float(os.environ.get("KFS_TOOL_TIMEOUT_FACTOR", 1))
"""The machine's `timeout_factor` in the machine tool. `Shell` sets the variable."""
FOREVER = math.inf
"""The limit of a wait that something else ends, such as the end of a process."""


class Clock:
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()

    def sleep(self, duration_s: float) -> None:
        time.sleep(duration_s)  # in a deployment, gevent replaces it, so that the other machines continue

    def repeat(
        self, within_s: float, every_s: float, progress: Callable[[], object] = lambda: None
    ) -> Iterator["Attempt"]:
        """Yields at once, and then after each pause, until an attempt ends later than `within_s` after the start.

        Calls `progress` before each pause, so a wait whose first attempt succeeds reports nothing.
        """
        first_s = self.monotonic()
        while True:
            attempt = Attempt(self, first_s, self.monotonic(), within_s, pause_s=every_s)
            yield attempt
            if attempt.is_last:
                return
            progress()
            self.sleep(attempt.pause_s)


@dataclass
class Attempt:
    _clock: Clock
    _first_s: float
    _began_s: float
    _within_s: float
    pause_s: float
    """The pause after this attempt. The caller can change it."""

    @property
    def waited_s(self) -> float:
        """The time since the start of the first attempt."""
        return self._clock.monotonic() - self._first_s

    @property
    def took_s(self) -> float:
        """The time since the start of this attempt."""
        return self._clock.monotonic() - self._began_s

    @cached_property
    def is_last(self) -> bool:
        """True if the time is over. The first reading decides, so another attempt follows if the caller has read false."""
        return self.waited_s > self._within_s


repeat = Clock().repeat


def wait_until(condition: Callable[[], object], within_s: float, every_s: float) -> bool:
    """Returns true as soon as the condition holds, or false when the time is over."""
    return any(condition() for _ in repeat(within_s, every_s))
