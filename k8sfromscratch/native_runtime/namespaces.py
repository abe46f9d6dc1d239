"""Gives a process its own view of the machine (namespaces).

    mnt      its own table of mounts, and so its own files
    pid      its own process numbers: the first process is number 1
    net      its own interfaces, addresses, ports and packet rules
    uts      its own host name
    ipc      its own shared memory, semaphores and message queues
    cgroup   its own root of the control groups
    user     its own numbers of users, and all capabilities for the namespaces that it creates later

`unshare` moves this process to new namespaces, and `join` to those of another process. Both change `pid` only for the
children of this process, so a fork follows. The children have other process numbers, so that they need open descriptors
of the processes that they join (pidfd).
"""

import ctypes
import fcntl
import os
import socket
import struct
from collections.abc import Iterable, Mapping
from pathlib import Path

FLAGS = {
    "mnt": 0x00020000,
    "cgroup": 0x02000000,
    "uts": 0x04000000,
    "ipc": 0x08000000,
    "user": 0x10000000,
    "pid": 0x20000000,
    "net": 0x40000000,
}
_SIOCGIFFLAGS, _SIOCSIFFLAGS, _IFF_UP = 0x8913, 0x8914, 0x1

_libc = ctypes.CDLL(None, use_errno=True)


def unshare(names: Iterable[str]) -> None:
    """Creates namespaces and moves this process there. Needs SYS_ADMIN. Raises OSError."""
    flags = sum(FLAGS[name] for name in names)
    if flags:
        _check(_libc.unshare(flags), "unshare")


def join(process: int, names: Iterable[str]) -> None:
    """Moves this process to namespaces of another one, which is an open pidfd. Raises OSError if that has ended."""
    flags = sum(FLAGS[name] for name in names)
    if flags:
        enter(process, flags)


def enter(descriptor: int, flags: int = 0) -> None:
    """Moves this process to the namespace of an open file `/proc/PID/ns/NAME`, or to several ones of a pidfd."""
    _check(_libc.setns(descriptor, flags), "setns")


def prepare_host(hostname: str, sysctls: Mapping[str, str], own: Iterable[str]) -> None:
    """Prepares new namespaces: starts the loopback interface, and sets the host name and the kernel's parameters."""
    if "uts" in own and hostname:
        socket.sethostname(hostname)
    if "net" in own:
        _start_loopback()
        # As in containerd and Docker, programs without root's rights may use port 80, and send pings.
        Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").write_text("0")
        # The kernel rejects groups that the user namespace lacks.
        first, _, count = map(int, Path("/proc/self/gid_map").read_text().split()[:3])
        Path("/proc/sys/net/ipv4/ping_group_range").write_text(f"{first} {min(first + count, 2**31) - 1}")
    for name, value in sysctls.items():
        Path("/proc/sys", name.replace(".", "/")).write_text(value)


def _start_loopback() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        request = struct.pack("16sH14x", b"lo", 0)
        _, flags = struct.unpack("16sH14x", fcntl.ioctl(control, _SIOCGIFFLAGS, request))
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH14x", b"lo", flags | _IFF_UP))


def _check(result: int, call: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {os.strerror(number)}")
