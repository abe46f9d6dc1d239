"""Writes the files of a volume atomically: a reader sees either all old files or all new ones.

    volume/..3f9a02c4d1e8b765/key         the files, in a new directory
    volume/..data -> ..3f9a02c4d1e8b765   an update replaces only this link, with one rename
    volume/key -> ..data/key              the path that containers read

A program that watches `..data` gets one event per update. Many programs depend on this layout, which is that of
upstream's AtomicWriter.

Containers mount these volumes read-only, but earlier releases mounted them writable. So the code does not trust their
contents: `..data` must contain a plain name, and `linux.beneath` follows no links.
"""

import os
import secrets
import stat
from collections.abc import Callable, Mapping
from typing import Any

from k8sfromscratch.core.kubelet.volumes import File, measure_file
from k8sfromscratch.linux.beneath import Directory

DATA = "..data"
_NEXT_DATA = "..data_tmp"


def write_files(
    volume: Directory,
    files: Mapping[str, File],
    *,
    owner_gid: int | None = None,
    check_room: Callable[[], None] = lambda: None,
) -> bool:
    """Writes the files of a volume. Returns whether they changed.

    `owner_gid` is the pod's fsGroup. This group owns the files and can read them. `check_room` is called before a change,
    and prevents it with an exception.
    """
    current = _find_current(volume)
    if current is not None and _has_files(volume, current, files):
        _link_entries(volume, files)
        return False
    check_room()
    new_name = f"..{secrets.token_hex(8)}"
    try:
        with volume.make_directory(new_name, 0o755) as directory:
            for path, file in files.items():
                _write_file(directory, path, file, owner_gid)
    except OSError:
        volume.delete(new_name)  # otherwise each attempt would leave another copy
        raise
    volume.delete(_NEXT_DATA)
    volume.make_link(_NEXT_DATA, new_name)
    if volume.link_target(DATA) is None:
        volume.delete(DATA)
    volume.move(_NEXT_DATA, DATA)
    _link_entries(volume, files)
    for name in set(volume.entries()) - _top_level_names(files) - {DATA, new_name}:
        volume.delete(name)
    return True


def measure_files(volume: Directory) -> int:
    """Returns the sum of `measure_file` for the files that `write_files` has written."""
    current = _find_current(volume)
    size_bytes, pending = 0, [] if current is None else [""]
    while pending:
        prefix = pending.pop()
        with volume.open_directory(f"{current}/{prefix}.") as directory:
            for name in directory.entries():
                status = directory.status(name)
                if status is not None and stat.S_ISDIR(status.st_mode):
                    pending.append(f"{prefix}{name}/")
                elif status is not None:
                    size_bytes += measure_file(prefix + name, status.st_size)
    return size_bytes


def _find_current(volume: Directory) -> str | None:
    """Returns the name of the directory to which `..data` links, or None if `write_files` did not create it."""
    name = volume.link_target(DATA)
    if name is None or "/" in name or not name.startswith("..") or name in ("..", DATA):
        return None
    status = volume.status(name)
    return name if status is not None and stat.S_ISDIR(status.st_mode) else None


def _write_file(directory: Directory, path: str, file: File, owner_gid: int | None) -> None:
    parent, _, _ = path.rpartition("/")
    if parent:
        directory.make_directory(parent, 0o755).close()
    mode = file.mode
    if owner_gid is not None:
        mode |= 0o440
    with directory.create_file(path, 0o600) as stream:
        stream.write(file.content)
        os.fchown(stream.fileno(), -1 if file.uid is None else file.uid, -1 if owner_gid is None else owner_gid)
        os.fchmod(stream.fileno(), mode)


def _has_files(volume: Directory, name: str, files: Mapping[str, File]) -> bool:
    """Returns whether the directory contains exactly these files."""
    try:
        with volume.open_directory(name) as directory:
            pending = [(".", _layout(files))]
            while pending:
                path, entries = pending.pop()
                with directory.open_directory(path) as level:
                    if set(level.entries()) != entries.keys():
                        return False
                pending += [(f"{path}/{entry}", below) for entry, below in entries.items() if below]
            return all(directory.read_file(path, len(file.content) + 1) == file.content for path, file in files.items())
    except OSError:
        return False


def _layout(files: Mapping[str, File]) -> dict[str, Any]:
    """Returns the tree of the names: {"a": …, "b/c": …} gives {"a": {}, "b": {"c": {}}}."""
    tree: dict[str, Any] = {}
    for file in files:
        level = tree
        for name in file.split("/"):
            level = level.setdefault(name, {})
    return tree


def _link_entries(volume: Directory, files: Mapping[str, File]) -> None:
    for name in sorted(_top_level_names(files)):
        target = f"{DATA}/{name}"
        if volume.link_target(name) != target:
            volume.delete(name)
            volume.make_link(name, target)


def _top_level_names(files: Mapping[str, File]) -> set[str]:
    return {path.split("/")[0] for path in files}
