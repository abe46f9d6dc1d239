"""Replaces files so that a reader, a crash or a power failure finds the old or the new content, never a part of it.

    write a draft next to the file ─► sync the draft ─► rename it ─► sync the directory

Without the first sync, a power failure can leave an empty file. Without the second, it can bring back the old one.
`draft_file`, `new_file` and `new_directory` only rename. They are for other programs' output and for caches.
The machine tool contains this module, so it imports only the standard library.
"""

import os
import shutil
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import IO

UNFINISHED = ".new"


def replace_file(
    path: Path,
    content: bytes,
    mode: int | None = None,
    *,
    owner: tuple[int, int] | None = None,
    durable: bool = True,
    draft: Path | None = None,
) -> None:
    """Creates or replaces a file with this content. `open_replacement` describes the arguments. Raises OSError."""
    with open_replacement(path, mode, owner=owner, durable=durable, draft=draft) as stream:
        stream.write(content)


@contextmanager
def open_replacement(
    path: Path,
    mode: int | None,
    *,
    owner: tuple[int, int] | None = None,
    durable: bool = True,
    draft: Path | None = None,
) -> Iterator[IO[bytes]]:
    """Provides a stream whose content becomes the file if the block ends without an exception. Raises OSError.

    Without a `mode`, the umask applies. `owner` contains the IDs of a user and a group. If `durable` is false, a power
    failure can destroy the file. By default, each call has its own `draft`, so that several writers can replace one file.
    """
    first_mode = 0o666 if mode is None else 0o600
    with (
        draft_file(path, draft) as draft,
        open(draft, "xb", opener=lambda name, flags: os.open(name, flags, first_mode)) as stream,
    ):
        yield stream
        stream.flush()
        if owner is not None:
            os.chown(draft, *owner)
        if mode is not None:
            draft.chmod(mode)
        if durable:
            os.fsync(stream.fileno())
    if durable:
        sync_folders(path.parent)


@contextmanager
def draft_file(path: Path, draft: Path | None = None) -> Iterator[Path]:
    """Provides a free path. The file or link that the block creates there replaces `path`, unless the block fails."""
    if draft is None:  # a name has at most 255 bytes
        draft = path.with_name(f".{path.name[:100]}.{os.urandom(8).hex()}.partial")
    else:
        draft.unlink(missing_ok=True)  # that of a killed process
    try:
        yield draft
        draft.replace(path)
    except BaseException:
        draft.unlink(missing_ok=True)
        raise


def new_file(path: Path) -> AbstractContextManager[Path]:
    """Creates the parents, and returns `draft_file` with a fixed name. The caller excludes other writers."""
    path.parent.mkdir(parents=True, exist_ok=True)
    return draft_file(path, path.with_name(path.name + UNFINISHED))


@contextmanager
def new_directory(path: Path) -> Iterator[Path]:
    """Provides an empty directory, which becomes `path` if the block succeeds. The caller excludes other writers.

    After a failure, the next call deletes the draft.
    """
    draft = path.with_name(path.name + UNFINISHED)
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(parents=True)
    yield draft
    draft.rename(path)


def sync_folders(*folders: Path) -> None:
    """Syncs directories, so that created, renamed and removed entries survive a power failure. Raises OSError."""
    for each in folders:
        descriptor = os.open(each, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def sync_file_system(folder: Path) -> None:
    """Writes the cached data of one file system. `os.sync` would also wait for the servers of all others. Raises OSError."""
    import ctypes  # few programs need it

    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(folder))
    finally:
        os.close(descriptor)
