"""Manages directory trees of the cache that several machines use as lower layers of their root file systems.

A tree must exist as long as a machine of any lab uses it. The directory `HASH.users/` next to the tree `HASH` contains
a symbolic link to the directory of each of these machines. If the target of a link no longer exists, the link is
ignored, so machines need not be unregistered.
"""

import hashlib
import shutil
from collections.abc import Collection
from pathlib import Path

USERS = ".users"


def mark_used(tree: Path, machine: Path) -> None:
    """Protects `tree` from removal as long as the directory `machine` exists."""
    users = tree.with_name(tree.name + USERS)
    users.mkdir(parents=True, exist_ok=True)
    link = users / hashlib.sha256(str(machine).encode()).hexdigest()[:16]
    if not link.is_symlink():
        link.symlink_to(machine)


def is_used(tree: Path) -> bool:
    users = tree.with_name(tree.name + USERS)
    return users.is_dir() and any(link.exists() for link in users.iterdir())


def prune(directory: Path, keep: Collection[Path], pattern: str = "*") -> None:
    """Removes the matching trees in `directory` that are neither in `keep` nor in use, and incomplete ones."""
    for tree in sorted(directory.glob(pattern)):
        if tree in keep or not tree.is_dir() or tree.name.endswith(USERS) or is_used(tree):
            continue
        shutil.rmtree(tree, ignore_errors=True)
        shutil.rmtree(tree.with_name(tree.name + USERS), ignore_errors=True)
