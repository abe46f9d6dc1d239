"""Locks files and directories against other processes, with flock(2).

A lock belongs to the open file. It ends when the last descriptor of that is closed, so also if the process is killed.
The machine tool contains this module, so it imports only the standard library. It also works on macOS.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

OpenFile = int | IO[Any]


def lock_file(file: OpenFile, *, is_shared: bool = False, wait: bool = True) -> bool:
    """Locks an open file. Without `wait`, returns false if another lock is in the way. Raises OSError.

    Waiting blocks all tasks and greenlets of the thread. If one of them can hold the lock, poll without `wait`.
    """
    try:
        fcntl.flock(file, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | (0 if wait else fcntl.LOCK_NB))
    except BlockingIOError:
        return False
    return True


@contextmanager
def hold_lock(file: OpenFile) -> Iterator[None]:
    """Waits for the exclusive lock, and releases it after the block, although the file stays open."""
    lock_file(file)
    try:
        yield
    finally:
        fcntl.flock(file, fcntl.LOCK_UN)


def is_locked(path: Path) -> bool:
    """Returns whether a process has the exclusive lock. A missing file has none. Raises OSError.

    This function holds a shared lock for a moment.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY)
    except FileNotFoundError:
        return False
    try:
        return not lock_file(descriptor, is_shared=True, wait=False)
    finally:
        os.close(descriptor)
