"""Locks that let only one process at a time build a part of the cache. Several labs of a checkout, or a lab and
Vagrant, can start at the same time.

Each part is built under a temporary name (`new_file`, `new_directory`), so a part that exists is complete. A second
builder would delete that name while the first one uses it.
"""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.provisioning.paths import CACHE_DIR

POLL_S = 0.02
"""The machines of a new lab take several locks one after the other."""
UNFINISHED = ".new"


@contextmanager
def cache_lock(part: str, directory: Path = CACHE_DIR) -> Iterator[None]:
    """Holds the lock of a part, after waiting for it as long as necessary. The kernel releases it if the process ends
    for any reason.

    Waiting in the kernel would block all greenlets of the process, including the one that holds the lock. Therefore
    this function polls.
    """
    from filelock import lock_descriptor  # `kfs image` imports this module without the extra `provisioner`

    directory.mkdir(parents=True, exist_ok=True)
    # Opened for reading, so that users without write permission can use parts that another user, for example root, has
    # built.
    lock = os.open(directory / f"{part}.lock", os.O_RDONLY | os.O_CREAT, 0o644)
    try:
        lock_descriptor(lock, poll_interval=POLL_S)
        yield
    finally:
        os.close(lock)


@contextmanager
def new_file(file: Path) -> Iterator[Path]:
    """Yields a temporary path, whose file replaces `file` if the block succeeds."""
    fresh = file.with_name(file.name + UNFINISHED)
    file.parent.mkdir(parents=True, exist_ok=True)
    try:
        yield fresh
        fresh.replace(file)
    finally:
        fresh.unlink(missing_ok=True)


@contextmanager
def new_directory(directory: Path) -> Iterator[Path]:
    """Yields an empty directory, which becomes `directory` if the block succeeds."""
    fresh = directory.with_name(directory.name + UNFINISHED)
    shutil.rmtree(fresh, ignore_errors=True)
    fresh.mkdir(parents=True)
    yield fresh
    fresh.rename(directory)
