"""The lock that a cluster of `kfs up --runtime native` holds, so that only one uses a directory of containers."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.linux.file_locks import is_locked, lock_file

LOCK = "cluster.lock"


class InUse(Exception):
    """Another cluster uses the directory."""


@contextmanager
def hold_cluster_lock(root: Path) -> Iterator[None]:
    """Raises InUse."""
    with (root / LOCK).open("w") as lock:
        if not lock_file(lock, wait=False):
            raise InUse(f"another cluster runs its containers in {root}: stop it first")
        yield


def has_cluster(root: Path) -> bool:
    """Returns whether a cluster runs its containers in the directory. Raises PermissionError without root."""
    return is_locked(root / LOCK)
