"""Counts the reads that a piece of work sends, also in the tasks that it starts."""

from contextvars import ContextVar

_present: ContextVar["ReadCount | None"] = ContextVar("reads", default=None)


class ReadCount:
    """Replaces the count of the present task."""

    def __init__(self) -> None:
        self.value = 0
        _present.set(self)


def count_read() -> None:
    if (count := _present.get()) is not None:
        count.value += 1
