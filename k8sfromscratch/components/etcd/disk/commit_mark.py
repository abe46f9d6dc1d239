"""Stores the index of the last committed entry so that it survives the process, for `--force-new-cluster`
(`force_new_cluster`).

The log contains the commit index only from the next frame on, and the database file even later. A separate sync would
cost as much as that of the entries. Normally this is sufficient, because a majority of members knows what is
committed. A member that continues alone has no majority. It must not discard entries that were acknowledged.

The index is therefore in a memory-mapped file. The kernel keeps it if the process is killed. After a power failure it
may be outdated.

    invariant: all entries up to the mark are committed and were synced on this member before
"""

import mmap
import os
import struct
from pathlib import Path

_INDEX = struct.Struct("<Q")


class CommitMark:
    def __init__(self, path: Path) -> None:
        """Raises OSError."""
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            if os.fstat(descriptor).st_size < _INDEX.size:
                os.pwrite(descriptor, bytes(mmap.PAGESIZE), 0)  # allocate the page
            self._page = mmap.mmap(descriptor, _INDEX.size)
        finally:
            os.close(descriptor)

    @property
    def index(self) -> int:
        return int(_INDEX.unpack_from(self._page)[0])

    def move(self, index: int) -> None:
        _INDEX.pack_into(self._page, 0, index)

    def close(self) -> None:
        self._page.close()


def mark_path(wal_dir: Path) -> Path:
    return wal_dir / "committed"
