"""Reads how much of a btrfs is taken at this moment. statvfs(2) lacks the writes since its last commit, up to 30 s ago."""

import ctypes
import fcntl
import os
import uuid
from functools import cache
from pathlib import Path

_FS_INFO = 0x8400941F
"""BTRFS_IOC_FS_INFO. Its 1,024 bytes have the file system's UUID at offset 16."""
_FSOPEN, _FSCONFIG, _FSMOUNT = 430, 431, 432
_CLOEXEC, _CREATE = 1, 6
_COUNTERS = ("bytes_used", "bytes_reserved", "bytes_may_use")


def read_taken_bytes(mount_point: Path) -> int:
    """Returns the bytes that are written or promised, in a file system with mixed block groups. Raises OSError."""
    descriptor = os.open(mount_point, os.O_RDONLY | os.O_DIRECTORY)
    try:
        identity = uuid.UUID(bytes=fcntl.ioctl(descriptor, _FS_INFO, bytes(1024))[16:32])
    finally:
        os.close(descriptor)
    folder = Path(f"/proc/self/fd/{_open_sysfs()}/fs/btrfs/{identity}/allocation/mixed")
    return sum(int((folder / name).read_bytes()) for name in _COUNTERS)


@cache
def _open_sysfs() -> int:
    """Mounts sysfs without a mount point, because /sys of a machine that is a container can lack fs/btrfs."""
    context = _call(_FSOPEN, b"sysfs", _CLOEXEC)
    try:
        _call(_FSCONFIG, context, _CREATE, None, None, 0)
        return _call(_FSMOUNT, context, _CLOEXEC, 0)
    finally:
        os.close(context)


def _call(number: int, *arguments: object) -> int:
    result = int(ctypes.CDLL(None, use_errno=True).syscall(number, *arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), "sysfs")
    return result
