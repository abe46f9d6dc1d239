"""Keeps files on the control host from its other users."""

import stat
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.durable_files import replace_file


def make_private(paths: Iterable[Path]) -> None:
    """Removes all permissions of the group and of others. Skips symbolic links."""
    for path in paths:
        with suppress(FileNotFoundError):  # another process has renamed a temporary file
            mode = path.lstat().st_mode
            if mode & 0o077 and not stat.S_ISLNK(mode):
                path.chmod(stat.S_IMODE(mode) & ~0o077)


def ensure_private_directory(directory: Path) -> None:
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    make_private([directory.resolve()])


def write_private(file: Path, text: str) -> None:
    """Replaces the file durably with one that only its owner can read."""
    replace_file(file, text.encode(), 0o600)
