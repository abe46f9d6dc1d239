"""Runs builds in threads, so that one failure or Ctrl-C ends all of them soon.

Python cannot interrupt a thread. Builds therefore call `raise_if_canceled` before each step and during downloads.
"""

from collections.abc import Callable
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait

from k8sfromscratch.provisioning.errors import ProvisioningError

_canceling: list[ThreadPoolExecutor] = []
"""The pools that wait for the end of their threads. Calls can be nested."""


class Canceled(ProvisioningError):
    pass


def raise_if_canceled() -> None:
    if _canceling:
        raise Canceled("this step was canceled, because another one has failed")


def run_in_parallel(*functions: Callable[[], object]) -> None:
    """Returns after all functions have ended. Raises the error that has canceled the others."""
    pool = ThreadPoolExecutor(len(functions))
    has_running = True
    try:
        futures = [pool.submit(function) for function in functions]
        has_running = bool(wait(futures, return_when=FIRST_EXCEPTION).not_done)
    finally:
        if has_running:
            _cancel(pool)
    pool.shutdown()
    errors = [error for future in futures if (error := future.exception())]
    if errors:
        raise next((error for error in errors if not isinstance(error, Canceled)), errors[0])


def _cancel(pool: ThreadPoolExecutor) -> None:
    _canceling.append(pool)
    try:
        pool.shutdown()
    finally:
        _canceling.remove(pool)
