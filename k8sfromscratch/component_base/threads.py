"""Keeps slow calls in threads from waiting for each other.

On a machine with two processors, `asyncio.to_thread` has six threads. Deleting the files of six pods could occupy
all of them for minutes, and no other pod would start or be measured.
"""

import asyncio
from concurrent.futures import ThreadPoolExecutor

THREADS_MAX = 512
"""More than the pods of a node. A thread starts only if all others are busy."""


def allow_many_threads() -> None:
    """Raises the limit of `asyncio.to_thread` for the running loop."""
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(THREADS_MAX, "asyncio"))
