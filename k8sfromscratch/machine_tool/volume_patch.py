"""Updates the copy of a volume with only the blocks that differ, so that a pod can run while its volume is copied.

    `list_entries` on both machines ─► control host: `differences` ─► `read_blocks` on the source ─► `apply` on the target

A running pod can replace each name by a link, and a source can send any name. No function leaves the volume's directory.
All functions raise ToolError and OSError.
"""

import base64
import errno
import hashlib
import json
import os
import stat
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.durable_files import sync_file_system, sync_folders
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.volumes import locate, read_attributes, read_data

BLOCK_BYTES = 2**18
HASH_CHARS = 32
CHANGED = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENXIO, errno.EINVAL, errno.ENODATA)
"""The errors for a name that a running pod has deleted or replaced. A later pass sees its final state."""


@contextmanager
def _ignoring_changes() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in CHANGED:
            raise


@contextmanager
def _open(root: Path, name: str) -> Iterator[int]:
    """Opens a file or a folder for reading, and follows no link below `root`."""
    descriptor = os.open(root, os.O_RDONLY | os.O_DIRECTORY)
    try:
        for part in _split(name):
            parent = descriptor
            descriptor = os.open(part, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=parent)
            os.close(parent)
        yield descriptor
    finally:
        os.close(descriptor)


def _split(name: str) -> list[str]:
    parts = name.split("/") if name else []
    if {"", ".", ".."} & {*parts}:
        raise ToolError(f"{name!a} is no path in a volume")
    return parts


def _walk(root: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yields each folder before its contents. The root has the name "". tar copies no sockets, so they are left out."""
    waiting = [("", root.stat())]
    while waiting:
        name, found = waiting.pop()
        yield name, found
        if stat.S_ISDIR(found.st_mode):
            waiting += _list_children(root, name)


def _list_children(root: Path, name: str) -> list[tuple[str, os.stat_result]]:
    children = []
    with _ignoring_changes(), _open(root, name) as folder:
        for child in sorted(os.listdir(folder), reverse=True):
            with _ignoring_changes():
                children.append((f"{name}/{child}".lstrip("/"), os.lstat(child, dir_fd=folder)))
    return [(child, found) for child, found in children if not stat.S_ISSOCK(found.st_mode)]


def stamp(name: str) -> str:
    """Returns a text that changes with each change of the volume. It reads no contents."""
    total = hashlib.sha256()
    for path, found in _walk(locate(name)):
        total.update(ascii((path, found.st_ino, found.st_size, found.st_ctime_ns)).encode())
    return total.hexdigest()


def list_entries(path: str) -> str:
    """Returns a line of JSON for each `differences.Entry`, compressed and as base64."""
    root = locate(path).resolve()
    first_names: dict[tuple[int, int], str] = {}
    compressor = zlib.compressobj(1)
    pieces = []
    for name, found in _walk(root):
        with _ignoring_changes():
            identity = (found.st_dev, found.st_ino)
            entry = _describe(root, name, found, first_names.get(identity, ""))
            if found.st_nlink > 1 and not stat.S_ISDIR(found.st_mode):
                first_names.setdefault(identity, name)
            pieces.append(compressor.compress(f"{json.dumps(entry)}\n".encode()))
    return base64.b64encode(b"".join((*pieces, compressor.flush()))).decode()


def _describe(root: Path, name: str, found: os.stat_result, first_name: str) -> dict[str, Any]:
    entry: dict[str, Any] = {"name": name, "kind": stat.S_IFMT(found.st_mode)}
    if first_name:
        return entry | {"first_name": first_name}
    attributes = [(key, value.hex()) for key, value in read_attributes(root / name)]
    entry["metadata"] = (stat.S_IMODE(found.st_mode), found.st_uid, found.st_gid, found.st_mtime_ns, attributes)
    if stat.S_ISLNK(found.st_mode):
        entry["target"] = os.readlink(root / name)
    elif stat.S_ISREG(found.st_mode):
        entry["size_bytes"] = found.st_size
        with _open(root, name) as file:
            blocks = read_data(file, found.st_size, BLOCK_BYTES)
            entry["blocks"] = [(offset, hashlib.sha256(data).hexdigest()[:HASH_CHARS]) for offset, data in blocks]
    else:
        entry["device"] = found.st_rdev
    return entry


def read_blocks(name: str, blocks: Sequence[tuple[str, int]]) -> list[str]:
    """Returns each block, given by its file and its offset, compressed and as base64. A missing file has empty blocks."""
    root = locate(name)
    results = []
    for path, offset in blocks:
        data = b""
        with _ignoring_changes(), _open(root, path) as file:
            if stat.S_ISREG(os.fstat(file).st_mode):
                data = os.pread(file, BLOCK_BYTES, offset)
        results.append(base64.b64encode(zlib.compress(data, 1)).decode())
    return results


def apply(name: str, steps: Sequence[Mapping[str, Any]], is_last: bool) -> None:
    """Does the steps of `differences` in the uploaded copy. Until the last call ends, the copy counts as incomplete."""
    incoming = locate(name).with_name(".incoming").resolve()
    root = incoming / f".{name}"
    if (incoming / name).is_dir():
        (incoming / name).rename(root)
        sync_folders(incoming)
    files = root.resolve()  # it can be the link to an image
    try:
        for step in steps:
            ACTIONS[step["action"]](files, _locate(files, step["name"]), step)
    except (ValueError, OverflowError, zlib.error) as error:
        raise ToolError(f"the source has sent an invalid change: {error}") from error
    if is_last:
        sync_file_system(files)
        root.rename(incoming / name)
        sync_folders(incoming)


def _locate(root: Path, name: str) -> Path:
    """No other process changes the copy, so a path without links stays one."""
    path = root.joinpath(*_split(name))
    if path.parent.resolve(strict=True) != path.parent:
        raise ToolError(f"{name!a} leads through a link")
    return path


def _remove(root: Path, path: Path, step: Mapping[str, Any]) -> None:
    if path == root:
        raise ToolError("the volume is no folder")
    if stat.S_ISDIR(path.lstat().st_mode):
        path.rmdir()
    else:
        path.unlink()


def _create(root: Path, path: Path, step: Mapping[str, Any]) -> None:
    if step["first_name"]:
        os.link(_locate(root, step["first_name"]), path, follow_symlinks=False)
    elif stat.S_ISDIR(step["kind"]):
        path.mkdir(0o700)
    elif stat.S_ISLNK(step["kind"]):
        path.symlink_to(step["target"])
    else:
        os.mknod(path, step["kind"] | 0o600, step["device"])


@contextmanager
def _open_for_writing(path: Path) -> Iterator[int]:
    if not stat.S_ISREG(path.lstat().st_mode):
        raise ToolError(f"{path.name!a} is no regular file")
    with path.open("r+b", buffering=0) as file:
        yield file.fileno()


def _write(root: Path, path: Path, step: Mapping[str, Any]) -> None:
    data = zlib.decompressobj().decompress(base64.b64decode(step["data"]), BLOCK_BYTES)
    with _open_for_writing(path) as file:
        if os.pwrite(file, data, step["offset"]) < len(data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(path))


def _resize(root: Path, path: Path, step: Mapping[str, Any]) -> None:
    with _open_for_writing(path) as file:
        os.ftruncate(file, step["size_bytes"])


def _set_metadata(root: Path, path: Path, step: Mapping[str, Any]) -> None:
    """A change of the owner clears the set-user-ID bit and the capabilities, so it comes first."""
    mode, user, group, modified_ns, attributes = step["metadata"]
    os.chown(path, user, group, follow_symlinks=False)
    for key, _ in read_attributes(path):
        os.removexattr(path, key, follow_symlinks=False)
    for key, value in attributes:
        os.setxattr(path, key, bytes.fromhex(value), follow_symlinks=False)
    if not path.is_symlink():
        path.chmod(mode)
    os.utime(path, ns=(modified_ns, modified_ns), follow_symlinks=False)


ACTIONS = {"remove": _remove, "create": _create, "write": _write, "resize": _resize, "set metadata": _set_metadata}
