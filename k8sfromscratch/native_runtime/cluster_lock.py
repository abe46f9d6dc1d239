"""The lock that a cluster of `kfs up --runtime native` holds, so that only one uses a directory of containers."""

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

LOCK = "cluster.lock"


class InUse(Exception):
    """Another cluster uses the directory."""


@contextmanager
def hold_cluster_lock(root: Path) -> Iterator[None]:
    """Raises InUse."""
    with (root / LOCK).open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InUse(f"another cluster runs its containers in {root}: stop it first") from None
        yield


def has_cluster(root: Path) -> bool:
    """Returns whether a cluster runs its containers in the directory. Raises PermissionError without root."""
    if not (root / LOCK).exists():
        return False
    with (root / LOCK).open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            return False
        except BlockingIOError:
            return True
