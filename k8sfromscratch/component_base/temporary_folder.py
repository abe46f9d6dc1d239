"""Temporary folders that are deleted even if their process is killed: then the next process deletes them.

    /tmp/kfs-a1b2c3d4/process.lock       locked as long as the process runs

A folder can contain the credentials of a cluster.
"""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

from k8sfromscratch.linux.file_locks import lock_file
from k8sfromscratch.linux.kernel_tables import read_mounts

PREFIX = "kfs-"
LOCK = "process.lock"


@contextmanager
def temporary_folder() -> Iterator[Path]:
    """Creates a folder that only this user can read, and deletes it at the end.

    The first call in a process also deletes the folders of processes that were killed.
    """
    _delete_left_once(Path(tempfile.gettempdir()))
    with tempfile.TemporaryDirectory(prefix=PREFIX, ignore_cleanup_errors=True) as name:
        folder = Path(name)
        new = folder / f".{LOCK}"
        with new.open("w") as lock:
            lock_file(lock)
            new.rename(folder / LOCK)  # other processes only look at locked files
            yield folder


def delete_left_folders(parent: Path) -> None:
    """Deletes the folders of processes that were killed."""
    for lock in parent.glob(f"{PREFIX}*/{LOCK}"):
        with suppress(OSError):
            _delete_if_left(lock)


@cache
def _delete_left_once(parent: Path) -> None:
    delete_left_folders(parent)


def _delete_if_left(lock: Path) -> None:
    """Deletes the folder of a lock that no process holds.

    Ignores folders of other users, and those in which file systems are mounted.
    """
    folder = lock.parent
    status = folder.lstat()
    if status.st_uid != os.geteuid() or folder.is_symlink() or has_mounts(folder):
        return
    with lock.open() as file:
        if lock_file(file, wait=False):
            shutil.rmtree(folder)


def has_mounts(folder: Path) -> bool:
    """Returns whether a file system is mounted in the folder, whose files would be deleted with the folder."""
    path = folder.resolve()
    try:
        return any(Path(mount.point).is_relative_to(path) for mount in read_mounts())
    except FileNotFoundError:  # only Linux has the table
        return False
