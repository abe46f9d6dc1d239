"""Writes the files of a volume atomically: a reader sees either all old files or all new ones.

    volume/..2025_01_31_23_59_00.1234567890/key         the files, in a new directory: the time in UTC and a random number
    volume/..data -> ..2025_01_31_23_59_00.1234567890   an update replaces only this link, with one rename
    volume/key -> ..data/key                            the path that containers read

A program that watches `..data` gets one event per update. Many programs depend on this layout, which is that of
upstream's AtomicWriter.

The mount points of other volumes and their parents are real files and directories. An update keeps them, because the
kernel unmounts a deleted mount point in all containers:

    volume/conf/extra                     a mount point
    volume/conf/key -> ../..data/conf/key

Containers mount these volumes read-only, but a privileged one can mount them again. So the code does not trust their
contents: `..data` must contain a plain name, and `linux.beneath` follows no links.
"""

import os
import secrets
import stat
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import UTC, datetime
from typing import Any, BinaryIO

from k8sfromscratch.components.kubelet.decisions.volumes import File, measure_file
from k8sfromscratch.linux.beneath import Directory

DATA = "..data"
_NEXT_DATA = "..data_tmp"


def write_files(
    volume: Directory,
    files: Mapping[str, File],
    *,
    owner_gid: int | None = None,
    mount_points: Collection[str] = (),
    check_room: Callable[[], None] = lambda: None,
) -> bool:
    """Writes the files of a volume. Returns whether they changed.

    `owner_gid` is the pod's fsGroup. This group owns the files and can read them. `check_room` is called before a change,
    and prevents it with an exception.
    """
    current = _find_current(volume)
    if current is not None and _has_files(volume, current, files):
        _link_entries(volume, files, mount_points, owner_gid, is_update=False)
        return False
    check_room()
    new_name = f"..{datetime.now(UTC):%Y_%m_%d_%H_%M_%S}.{secrets.randbits(32)}"
    try:
        with volume.make_directory(new_name, _choose_directory_mode(owner_gid)) as directory:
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
    _link_entries(volume, files, mount_points, owner_gid, is_update=True)
    return True


def fit_mount_point(volume: Directory, path: str, *, is_directory: bool) -> None:
    """Replaces a mount point of `write_files` if it has the wrong type: a file can be mounted only on a file."""
    if volume.link_target(path.partition("/")[0]) is not None:
        return  # the runtime follows the link
    status = volume.status(path)
    if status is None or stat.S_ISDIR(status.st_mode) != is_directory:
        volume.delete(path)
        (volume.make_directory(path, 0o755) if is_directory else volume.create_file(path, 0o644)).close()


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


def _choose_directory_mode(owner_gid: int | None) -> int:
    """With an fsGroup, directories and links inherit the group of the volume's directory."""
    return 0o755 if owner_gid is None else 0o2755


def _write_file(directory: Directory, path: str, file: File, owner_gid: int | None) -> None:
    parent, _, _ = path.rpartition("/")
    if parent:
        directory.make_directory(parent, _choose_directory_mode(owner_gid)).close()
    with directory.create_file(path, 0o600) as stream:
        _fill_file(stream, file, owner_gid)


def _fill_file(stream: BinaryIO, file: File, owner_gid: int | None) -> None:
    os.fchown(stream.fileno(), -1 if file.uid is None else file.uid, -1 if owner_gid is None else owner_gid)
    os.fchmod(stream.fileno(), file.mode if owner_gid is None else file.mode | 0o440)
    stream.write(file.content)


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


def _layout(files: Iterable[str]) -> dict[str, Any]:
    """Returns the tree of the names: ["a", "b/c"] gives {"a": {}, "b": {"c": {}}}."""
    tree: dict[str, Any] = {}
    for file in files:
        level = tree
        for name in file.split("/"):
            level = level.setdefault(name, {})
    return tree


def _link_entries(
    volume: Directory,
    files: Mapping[str, File],
    mount_points: Collection[str],
    owner_gid: int | None,
    *,
    is_update: bool,
) -> None:
    """Creates the links and the mount points. An update also deletes all other names, and the earlier files."""
    pending = [("", _layout(files), _layout(mount_points))]
    while pending:
        prefix, keys, points = pending.pop()
        with volume.open_directory(f"{prefix}.") as level:
            for name in sorted({*keys, *points}):
                path = prefix + name
                target = f"{'../' * prefix.count('/')}{DATA}/{path}"
                if level.link_target(name) == target and not (is_update and name in points):
                    continue  # a running container may have a mount behind this link
                if name not in points:
                    level.delete(name)
                    level.make_link(name, target)
                elif _keep_mount_point(level, name, None if points[name] else files.get(path), owner_gid):
                    pending.append((f"{path}/", keys.get(name, {}), points[name]))
            if is_update:
                for name in set(level.entries()) - {*keys, *points, DATA, level.link_target(DATA)}:
                    level.delete(name)


def _keep_mount_point(parent: Directory, name: str, hidden: File | None, owner_gid: int | None) -> bool:
    """Creates a mount point or one of its parents if it is missing. Returns whether it is a directory.

    `hidden` is the volume's own file with this name. Containers without the mount read it, so it is updated in place.
    """
    if parent.link_target(name) is not None:
        parent.delete(name)
    status = parent.status(name)
    if status is None:
        if hidden is None:
            parent.make_directory(name, _choose_directory_mode(owner_gid)).close()
        else:
            _write_file(parent, name, hidden, owner_gid)
        return hidden is None
    content = b"" if hidden is None else hidden.content
    if stat.S_ISREG(status.st_mode) and parent.read_file(name, len(content) + 1) != content:
        with os.fdopen(parent.open_file(name, os.O_WRONLY | os.O_TRUNC), "wb") as stream:
            if hidden is not None:
                _fill_file(stream, hidden, owner_gid)
    return stat.S_ISDIR(status.st_mode)
