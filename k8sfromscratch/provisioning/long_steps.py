"""Shows what a long step does, and how far it is.

    with track("Downloading the image", total_bytes=size) as step:
        step.done_bytes += len(chunk)

A thread reports the step to the current display, so the step itself never waits for output. `kfs cluster` displays it
with the deployment (`runner.progress`). In all other programs, lines go to the standard error.
"""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from k8sfromscratch.provisioning.parallel import raise_if_canceled

REPORT_S = 0.25
FIRST_LINE_S = 3
"""Without a terminal, shorter steps print nothing."""
LINE_S = 15
"""Without a terminal, this is the longest time without a line."""
MEGABYTE = 10**6


@dataclass
class LongStep:
    text: str
    total_bytes: int = 0
    """0 if the size is unknown, or if the step transfers nothing."""
    done_bytes: int = 0
    began_s: float = field(default_factory=time.monotonic)
    has_ended: bool = False

    def describe_bytes(self) -> str:
        """Returns a text such as `12 of 80 MB`, which is empty if the step transfers nothing."""
        done = f"{self.done_bytes / MEGABYTE:.0f}"
        if self.total_bytes:
            return f"{done} of {self.total_bytes / MEGABYTE:.0f} MB"
        return f"{done} MB" if self.done_bytes else ""


Display = Callable[[LongStep], None]


class Lines:
    """The display without a terminal."""

    def __init__(self, write: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
        self._write = write
        self._clock = clock
        self._next_line_s: dict[float, float] = {}

    def __call__(self, step: LongStep) -> None:
        now_s = self._clock()
        if step.has_ended:
            self._next_line_s.pop(step.began_s, None)
        elif now_s >= self._next_line_s.get(step.began_s, step.began_s + FIRST_LINE_S):
            self._next_line_s[step.began_s] = now_s + LINE_S
            details = filter(None, (step.describe_bytes(), f"{now_s - step.began_s:.0f} s"))
            self._write(f"{step.text} ({', '.join(details)})")


_displays: list[Display] = [Lines(lambda line: print(line, file=sys.stderr, flush=True))]


def add_display(display: Display) -> None:
    """Replaces the current display until `remove_display`."""
    _displays.append(display)


def remove_display(display: Display) -> None:
    _displays.remove(display)


@contextmanager
def track(text: str, total_bytes: int = 0, *, folder: Path | None = None) -> Iterator[LongStep]:
    """Displays a step while the block runs. Raises `parallel.Canceled` instead of starting it.

    If another program downloads into `folder`, the size of its files is the progress.
    """
    raise_if_canceled()
    step = LongStep(text, total_bytes)
    ended = threading.Event()

    def report() -> None:
        while not ended.wait(REPORT_S):
            if folder is not None:
                with suppress(OSError):  # the program moves its files
                    step.done_bytes = sum(file.stat().st_size for file in folder.rglob("*") if file.is_file())
            _displays[-1](step)

    reporter = threading.Thread(target=report, daemon=True)
    reporter.start()
    try:
        yield step
    finally:
        ended.set()
        reporter.join()
        step.has_ended = True
        _displays[-1](step)
