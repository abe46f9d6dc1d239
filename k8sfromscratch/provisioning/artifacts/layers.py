"""Removes the outdated parts of the cache, unless a machine or a running deployment uses them.

Machines use directory trees as lower layers of their root file systems, so a tree must exist as long as a machine of any
lab uses it. The directory `HASH.users/` next to the tree `HASH` contains a symbolic link to the directory of each of
these machines. If the target of a link no longer exists, the link is ignored, so machines need not be unregistered.

Several versions of the project can share a cache. A deployment therefore holds a shared lock on each of its parts.
"""

import hashlib
import os
import shutil
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.file_locks import lock_file

USERS = ".users"


def mark_used(tree: Path, machine: Path) -> None:
    """Protects `tree` from removal as long as the directory `machine` exists."""
    users = tree.with_name(tree.name + USERS)
    users.mkdir(parents=True, exist_ok=True)
    link = users / hashlib.sha256(str(machine).encode()).hexdigest()[:16]
    with suppress(FileExistsError):  # the machines of a snapshot mark the same tree at the same time
        link.symlink_to(machine)


def is_used(tree: Path) -> bool:
    users = tree.with_name(tree.name + USERS)
    return users.is_dir() and any(link.exists() for link in users.iterdir())


def hold(parts: Iterable[Path]) -> None:
    """Protects files and trees from removal until this process ends. The caller has their `cache_lock`."""
    for part in parts:
        lock_file(os.open(part, os.O_RDONLY), is_shared=True)


def _is_held(part: Path) -> bool:
    descriptor = os.open(part, os.O_RDONLY)
    try:
        return not lock_file(descriptor, wait=False)
    except OSError:
        return True
    finally:
        os.close(descriptor)


def prune_files(keep: Path, pattern: str) -> None:
    """Removes the matching files beside `keep` that no process holds."""
    for file in keep.parent.glob(pattern):
        if file != keep and not _is_held(file):
            file.unlink()


def prune(directory: Path, keep: Collection[Path], pattern: str = "*") -> None:
    """Removes the matching trees in `directory` that are neither in `keep` nor in use, and incomplete ones."""
    for tree in sorted(directory.glob(pattern)):
        if tree in keep or not tree.is_dir() or tree.name.endswith(USERS) or is_used(tree) or _is_held(tree):
            continue
        shutil.rmtree(tree, ignore_errors=True)
        shutil.rmtree(tree.with_name(tree.name + USERS), ignore_errors=True)
