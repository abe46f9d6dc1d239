"""Allocates disk blocks behind the end of a growing file, so that writes continue after others have filled the disk.

The file's size stays the same, and only `du` shows the reserve. Deleting a large spare file would not help: the program
that has filled the disk would use that space first. File systems with copy on write, such as Btrfs and ZFS, give no
guarantee. Source: FALLOC_FL_KEEP_SIZE in fallocate(2).
"""

import logging
import os
import shutil
from pathlib import Path

log = logging.getLogger(__name__)

_KEEP_SIZE = 1
_STEPS = 16
"""The reserve is filled up after the file has used this fraction of it."""


class Reserve:
    """The reserve of one file at a time. With a size of 0, it does nothing."""

    def __init__(self, size_bytes: int = 0) -> None:
        self._size_bytes, self._filled_at, self._has_failed = size_bytes, (0, 0), False

    def fill(self, file: Path) -> None:
        """Call it after the file has grown or was replaced. It logs a failure, and tries again with the next call."""
        if not self._size_bytes:
            return
        found = file.stat()
        position = found.st_ino, found.st_size * _STEPS // self._size_bytes
        if position == self._filled_at and not self._has_failed:
            return
        error = _allocate(file, found.st_size, self._size_bytes)
        if error and not self._has_failed:
            log.warning("cannot reserve disk space for %s: %s", file, os.strerror(error))
        self._filled_at, self._has_failed = position, bool(error)

    def has_room(self, folder: Path) -> bool:
        """Returns whether a new file would get its reserve."""
        return not self._size_bytes or shutil.disk_usage(folder).free > 2 * self._size_bytes

    def release(self, file: Path) -> None:
        """Frees the reserve of a file that no longer grows."""
        if self._size_bytes:
            os.truncate(file, file.stat().st_size)


def _allocate(file: Path, offset: int, length: int) -> int:
    """Returns the number of the error, or 0. Python's `posix_fallocate` would change the file's size."""
    import ctypes  # embedded clusters have no reserve

    with file.open("r+b") as stream:
        arguments = stream.fileno(), _KEEP_SIZE, ctypes.c_int64(offset), ctypes.c_int64(length)
        return ctypes.get_errno() if ctypes.CDLL(None, use_errno=True).fallocate64(*arguments) else 0
