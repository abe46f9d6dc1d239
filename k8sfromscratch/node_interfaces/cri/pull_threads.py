"""Runs the pulls of a runtime in threads of their own.

The author of a pod chooses the registry, which can answer as slowly as it likes. Such a pull must not occupy a thread
that other requests need, and must end when the kubelet gives up.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

T = TypeVar("T")


async def run_pull(pull: Callable[[], T], cancel: Callable[[], None]) -> T:
    """Calls `pull` in a new thread. If the task is canceled, calls `cancel`, which must make `pull` end."""
    thread = ThreadPoolExecutor(1, "pull")
    try:
        return await asyncio.get_running_loop().run_in_executor(thread, pull)
    except asyncio.CancelledError:
        cancel()
        raise
    finally:
        thread.shutdown(wait=False)
