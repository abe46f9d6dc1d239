"""Reads how much of the kernel's limits a machine uses, and whether the directories of pods accept files.

If a limit is reached, a pod starts or connects only now and then, and its error names no cause.
"""

import errno
import os
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

from k8sfromscratch.machine_tool import layout

PROC = Path("/proc")
WRITTEN = (
    *("/var/lib", layout.ETCD_DATA, "/var/lib/kubelet", "/var/lib/kubelet/pods", "/var/lib/containerd"),
    *("/var/lib/cni", layout.VOLUMES, "/var/log/pods", "/run"),
)
FREE_MIN_BYTES = 2**20
"""For /run, which is too small for the limit of the disks."""
INOTIFY_SPARE = 4
"""A pod of a log collector or of an operator opens about this many instances."""
WATCHED = ("/", "/etc", "/var", "/usr")
IN_DELETE_SELF = 0x400


def _read_words(name: str) -> list[str]:
    with suppress(OSError):
        return (PROC / name).read_text().split()
    return []


def _read_number(name: str) -> int:
    """Returns the first number of a file in /proc, or 0."""
    return int(next(iter(_read_words(name)), 0))


def _count_neighbors() -> int:
    """The table has a line of titles, and then one for each processor. Each begins with the total, in hexadecimal."""
    with suppress(OSError, IndexError):
        return int((PROC / "net/stat/arp_cache").read_text().splitlines()[1].split()[0], 16)
    return 0


def _count_threads() -> int:
    load = _read_words("loadavg")
    return int(load[3].partition("/")[2]) if load else 0


def read_usage() -> Iterator[tuple[str, int, int]]:
    """Yields the name of each sysctl that the machine shows, the used amount, and the limit."""
    threads = _count_threads()
    used = {
        "net.netfilter.nf_conntrack_max": _read_number("sys/net/netfilter/nf_conntrack_count"),
        "net.ipv4.neigh.default.gc_thresh3": _count_neighbors(),
        "fs.file-max": _read_number("sys/fs/file-nr"),
        "kernel.pid_max": threads,
        "kernel.threads-max": threads,
    }
    for key, amount in used.items():
        if limit := _read_number(f"sys/{key.replace('.', '/')}"):
            yield key, amount, limit
    if key := _find_exhausted_inotify():
        limit = _read_number(f"sys/{key.replace('.', '/')}")
        yield key, limit, limit


def _find_exhausted_inotify() -> str:
    """Returns the sysctl that keeps root from watching files, or "". The kernel does not show the used amounts."""
    try:
        import ctypes
    except ImportError:
        return ""
    library = ctypes.CDLL(None, use_errno=True)
    with ExitStack() as descriptors:
        for _ in range(INOTIFY_SPARE):
            descriptor = library.inotify_init1(os.O_CLOEXEC)
            if descriptor < 0:
                return "fs.inotify.max_user_instances" if ctypes.get_errno() == errno.EMFILE else ""
            descriptors.callback(os.close, descriptor)
        for path in WATCHED:
            is_watched = library.inotify_add_watch(descriptor, path.encode(), IN_DELETE_SELF) >= 0
            if not is_watched and ctypes.get_errno() == errno.ENOSPC:
                return "fs.inotify.max_user_watches"
    return ""


def list_unwritable() -> Iterator[tuple[str, str]]:
    """Yields each directory in which root cannot create a file, with the reason. Leaves out those below such a one."""
    found: list[str] = []
    for path in filter(os.path.exists, WRITTEN):
        reason = _explain_unwritable(path)
        if reason and not any(path.startswith(f"{parent}/") for parent in found):
            found.append(path)
            yield path, reason


def _explain_unwritable(path: str) -> str:
    file_system = os.statvfs(path)
    if not os.path.isdir(path):
        return "is no directory"
    if file_system.f_flag & os.ST_RDONLY:
        return "is on a read-only file system"
    if os.geteuid() == 0 and not os.access(path, os.W_OK):
        return "is immutable"
    has_inodes = file_system.f_favail or not file_system.f_files
    if path == "/run" and (file_system.f_bavail * file_system.f_frsize < FREE_MIN_BYTES or not has_inodes):
        return "is full"
    return ""
