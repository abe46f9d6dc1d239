"""Locks that let only one process at a time build a part of the cache. Several labs of a checkout, or a lab and
Vagrant, can start at the same time.

Each part is built under a temporary name (`linux.durable_files`), so a part that exists is complete. A second
builder would delete that name while the first one uses it.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.linux.file_locks import OpenFile, lock_file
from k8sfromscratch.machine_tool.waiting import FOREVER, wait_until
from k8sfromscratch.provisioning.paths import CACHE_DIR

POLL_S = 0.02
"""The machines of a new lab take several locks one after the other."""


@contextmanager
def cache_lock(part: str, directory: Path = CACHE_DIR) -> Iterator[None]:
    """Holds the lock of a part, after waiting for it as long as necessary. The kernel releases it if the process ends
    for any reason.
    """
    directory.mkdir(parents=True, exist_ok=True)
    # Opened for reading, so that users without write permission can use parts that another user, for example root, has
    # built.
    lock = os.open(directory / f"{part}.lock", os.O_RDONLY | os.O_CREAT, 0o644)
    try:
        wait_for_lock(lock)
        yield
    finally:
        os.close(lock)


def wait_for_lock(file: OpenFile) -> None:
    """Polls, because waiting in the kernel would block all greenlets, including the one that holds the lock."""
    wait_until(lambda: lock_file(file, wait=False), FOREVER, POLL_S)
