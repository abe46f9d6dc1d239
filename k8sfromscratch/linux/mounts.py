"""Mounts and unmounts directories and files, and lists the mount table.

All functions that change mounts take descriptors of `linux.beneath`, not paths: between two uses of a path, a container
could replace a part of it. They need CAP_SYS_ADMIN and raise OSError.

The container runtime sees these mounts only if it shares the kubelet's mount namespace, or if mounts propagate to it. A
unit with PrivateTmp or similar would hide them.
"""

import ctypes
import errno
import os
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.kernel_tables import read_mounts

_MS_RDONLY, _MS_NOSUID, _MS_NODEV, _MS_NOEXEC, _MS_BIND, _MS_REC = 1 << 0, 1 << 1, 1 << 2, 1 << 3, 1 << 12, 1 << 14
_MS_PRIVATE, _MS_SLAVE, _MS_SHARED = 1 << 18, 1 << 19, 1 << 20
_MNT_DETACH, _UMOUNT_NOFOLLOW = 2, 8

_PROPAGATIONS = {"None": (_MS_PRIVATE,), "HostToContainer": (_MS_SLAVE, _MS_SHARED), "Bidirectional": (_MS_SHARED,)}
"""The last two end as shared: the runtime refuses to pass on the mounts below a private mount."""

_OPTIONS_BYTES_MAX = 4095
"""The kernel ignores the rest."""

_libc = ctypes.CDLL(None, use_errno=True)


def mount_tmpfs(target: int, *, size_bytes: int = 0, mode: int = 0o777) -> None:
    """Mounts an empty tmpfs on a directory. `size_bytes` 0 means the kernel's default, half of the memory."""
    options = f"mode={mode:o}" + (f",size={size_bytes}" if size_bytes else "")
    _mount(b"tmpfs", target, b"tmpfs", _MS_NOSUID | _MS_NODEV, options.encode())


def mount_filesystem(kind: str, target: int, options: str = "", *, has_devices: bool = False) -> None:
    """Mounts a file system without a disk, such as proc. Programs on it, and device files unless `has_devices`, do not
    work.
    """
    flags = _MS_NOSUID | _MS_NOEXEC | (0 if has_devices else _MS_NODEV)
    _mount(kind.encode(), target, kind.encode(), flags, options.encode())


def mount_writable_layers(
    layers: Sequence[str], upper: Path, work: Path, target: int, *, has_devices: bool = False
) -> None:
    """Makes the combined files of directories visible. Changes go to `upper`, and never to the layers.

    `work` is an empty directory next to `upper`, which the kernel needs. Relative paths of layers start at the working
    directory, since the kernel limits the length of all paths together.
    """
    options = os.fsencode(f"lowerdir={':'.join(layers)},upperdir={upper},workdir={work}")
    if len(options) > _OPTIONS_BYTES_MAX:
        raise OSError(errno.E2BIG, f"{len(layers)} layers are too many")
    _mount(b"overlay", target, b"overlay", 0 if has_devices else _MS_NODEV, options)


def isolate_mounts() -> None:
    """Prevents that later mounts of this process's namespace appear in others. Theirs still appear here."""
    with Directory.at(Path("/")) as root:
        _mount(None, root.descriptor, None, _MS_SLAVE | _MS_REC, None)


def change_root(root: int) -> None:
    """Makes an open directory, at which something is mounted, the root of this mount namespace.

    The old root and all mounts below it disappear from the namespace.
    """
    os.fchdir(root)
    # The old root is then mounted over the new one, at the same place.
    _check(_libc.pivot_root(b".", b"."), root)
    _check(_libc.umount2(b".", _MNT_DETACH), root)
    os.chdir("/")


def bind(source: int, target: int) -> None:
    """Makes the source visible at the target, which must be a directory if the source is one, else a file."""
    _mount(_path(source), target, None, _MS_BIND, None)


def mount_layers(layers: Sequence[str], target: int) -> None:
    """Makes the combined files of directories visible at an empty directory, read-only. The first one is the uppermost.

    Raises OSError if the paths are too long for the kernel, which is the case for more than about 50 layers.
    """
    # The target is the lowest layer, since overlayfs needs at least two.
    options = os.fsencode(f"lowerdir={':'.join(layers)}:") + os.readlink(_path(target))
    if len(options) > _OPTIONS_BYTES_MAX:
        raise OSError(errno.E2BIG, f"{len(layers)} layers are too many")
    _mount(b"overlay", target, b"overlay", _MS_RDONLY, options)


def set_propagation(target: int, propagation: str) -> None:
    """Decides which later mounts below appear on the other side. `propagation` is a container's `mountPropagation`."""
    for flag in _PROPAGATIONS[propagation]:
        _mount(None, target, None, flag, None)


def unmount(target: int) -> None:
    """Unmounts what is mounted at the target, with everything mounted below it, also while a process uses it.

    A bind mount may share its mount events with its source. It becomes private first: otherwise the kernel would also
    unmount what is mounted below the source.
    """
    _mount(None, target, None, _MS_PRIVATE | _MS_REC, None)
    _check(_libc.umount2(_path(target), _MNT_DETACH), target)


def unmount_entry(directory: Directory, name: str) -> None:
    """Unmounts what is mounted at an entry of a directory, without opening it. Opening a directory of a server that does
    not respond would block.
    """
    path = _path(directory.descriptor) + b"/" + os.fsencode(name)
    _check(_libc.umount2(path, _MNT_DETACH | _UMOUNT_NOFOLLOW), directory.descriptor)


def unmount_below(directory: Directory) -> None:
    """Unmounts everything that is mounted below an open directory. The directory itself stays mounted."""
    root = Path(os.fsdecode(os.readlink(_path(directory.descriptor))))
    points = [point for point in mount_points(root) if point != root]
    served = {Path(mount.point) for mount in read_mounts() if mount.has_server} if points else set()
    while points:
        path = points[0].relative_to(root)
        if points[0] in served:
            with directory.open_directory(str(path.parent)) as parent:
                unmount_entry(parent, path.name)
        else:
            with directory.locate(str(path)) as target:
                unmount(target)
        left = [point for point in mount_points(root) if point != root]
        if len(left) >= len(points):
            raise OSError(errno.EBUSY, "Still mounted", str(left[0]))
        points = left


def mount_points(below: Path) -> list[Path]:
    """Returns every mount point at or below a path. A mount point comes before those below it."""
    root = str(below.resolve())
    found = [mount.point for mount in read_mounts() if mount.point == root or mount.point.startswith(root + "/")]
    return [Path(point) for point in sorted(found, key=len)]


def has_server(path: Path) -> bool:
    """Returns whether a server provides the path or one of its parents. It follows no link, so it never blocks."""
    return any(mount.has_server and path.is_relative_to(mount.point) for mount in read_mounts())


def _mount(source: bytes | None, target: int, kind: bytes | None, flags: int, options: bytes | None) -> None:
    _check(_libc.mount(source, _path(target), kind, ctypes.c_ulong(flags), options), target)


def _path(descriptor: int) -> bytes:
    return b"/proc/self/fd/%d" % descriptor


def _check(result: int, target: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), os.readlink(_path(target)).decode(errors="replace"))
