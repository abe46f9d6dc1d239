"""Frees the requests of a canceled task at once, without the garbage collector."""

import asyncio
from contextlib import suppress


def drop_cancellation(task: asyncio.Task[None]) -> None:
    """Lets an ended task forget its CancelledError, which it keeps until a caller reads it.

    Since Python 3.14, the frame of `asyncio.wait` refers to its task, so the error's traceback forms a cycle.
    """
    if task.cancelled():
        with suppress(asyncio.CancelledError):
            task.result()
