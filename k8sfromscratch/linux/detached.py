"""Calls functions that block as long as a file server does not respond.

Each call has a daemon thread. In a pool, such calls would use up the threads of all other work, and the process could
not end.
"""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

T = TypeVar("T")


def detach(function: Callable[[], T]) -> Future[T]:
    """Starts the function. It continues if its caller stops waiting."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def work() -> None:
        try:
            result.set_result(function())
        except Exception as error:
            result.set_exception(error)

    threading.Thread(target=work, name="detached", daemon=True).start()
    return result
