"""Reads new complete lines of a file that grows, is renamed, or is deleted.

A file is identified by its inode and its first line, because its name changes when it is rotated, and because a new file can
get the inode of a deleted one. The open file remains readable after its deletion.
"""

import os
from collections.abc import Iterator
from zlib import crc32

from k8sfromscratch.components.log_collector.positions import Positions

CHUNK_BYTES = 256 * 1024
LINES_MAX = 2000
"""For one call of `read`. A chunk can contain 100,000 lines."""
_FIRST_LINE_BYTES = 1024
_LINE_BYTES_MAX = 1024 * 1024
"""A longer line without an end is sent in parts. Otherwise, it would fill the memory."""


class Tail:
    """An open log file. `read` returns lines, `commit` confirms them, and `rewind` returns to the last confirmed line."""

    def __init__(self, descriptor: int, place: str, positions: Positions) -> None:
        """Takes ownership of the descriptor. `place` is the directory, in which the inode is unique."""
        self._descriptor, self._place, self._positions = descriptor, place, positions
        self.log_id = ""
        """Empty until the first line is complete."""
        self._offset = self._read_to = 0

    @property
    def is_deleted(self) -> bool:
        return os.fstat(self._descriptor).st_nlink == 0

    def close(self) -> None:
        os.close(self._descriptor)

    def read(self) -> Iterator[bytes]:
        """Yields the next lines without their ends: those of one chunk."""
        if not self.log_id and not self._identify():
            return
        if os.fstat(self._descriptor).st_size < self._read_to:
            self._offset = self._read_to = 0  # the program has truncated its file
        data = os.pread(self._descriptor, CHUNK_BYTES, self._read_to)
        end = data.rfind(b"\n") + 1
        if not end and len(data) == CHUNK_BYTES:
            data = os.pread(self._descriptor, _LINE_BYTES_MAX, self._read_to)
            end = data.find(b"\n") + 1 or (len(data) if len(data) == _LINE_BYTES_MAX else 0)
        if end:
            lines = data[:end].removesuffix(b"\n").split(b"\n", LINES_MAX)
            self._read_to += sum(map(len, lines[:LINES_MAX])) + LINES_MAX if lines[LINES_MAX:] else end
            yield from lines[:LINES_MAX]

    def commit(self) -> None:
        """Saves that the store has accepted all lines that `read` has returned."""
        if self._offset != self._read_to:
            self._offset = self._read_to
            self._positions.set(self.log_id, self._offset)

    def _identify(self) -> bool:
        first, is_complete, _ = os.pread(self._descriptor, _FIRST_LINE_BYTES, 0).partition(b"\n")
        if not is_complete and len(first) < _FIRST_LINE_BYTES:
            return False
        self.log_id = f"{self._place}:{os.fstat(self._descriptor).st_ino}:{crc32(first):x}"
        self._offset = self._read_to = self._positions.get_offset(self.log_id)
        return True
