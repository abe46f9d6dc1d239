"""Waits for a state of a cluster."""

import threading
import time
from collections.abc import Callable


def wait_until(holds: Callable[[], object], timeout_s: float = 180) -> None:
    """Repeats a check until it returns a true value. Fails the test after the time limit."""
    limit_s = time.monotonic() + timeout_s
    while not holds():
        assert time.monotonic() < limit_s, f"not within {timeout_s:g} s"
        threading.Event().wait(0.5)


def let_pass(duration_s: float) -> None:
    """Waits for a fixed time. This suits only tests that observe a period in which something must not happen."""
    threading.Event().wait(duration_s)
