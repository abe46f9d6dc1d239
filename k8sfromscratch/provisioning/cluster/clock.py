"""The time of the procedures. Tests replace it with a virtual one."""

import time
from collections.abc import Iterator
from datetime import UTC, datetime


class Clock:
    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()

    def sleep(self, duration_s: float) -> None:
        time.sleep(duration_s)

    def repeat(self, within_s: float, every_s: float) -> Iterator[bool]:
        """Yields at once, and then after each pause, whether this attempt is the last one."""
        until_s = self.monotonic() + within_s
        while self.monotonic() <= until_s:
            yield False
            self.sleep(every_s)
        yield True
