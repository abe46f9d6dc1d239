"""Hides the calls, files, programs and addresses that macOS lacks. Python imports this file at its start.

The names are those that the documentation of Python 3.13 marks as available only on Linux, or not on macOS.
"""

import errno
import os
import platform
import re
import sys
from importlib import import_module
from typing import Any

NAMES = {
    "os": r"sched_[gs]et\w+|pidfd_open|P_PIDFD|eventfd\w*|memfd_create|timerfd\w+|setns|unshare|splice|pipe2|fdatasync"
    r"|copy_file_range|posix_f\w+|\w+xattr|getrandom|[gs]etres[ug]id|O_(PATH|TMPFILE|DIRECT|NOATIME)|CLONE_\w+",
    "socket": r"AF_(NETLINK|PACKET|VSOCK|ALG)|SO_(PEERCRED|PASSCRED|BINDTODEVICE|MARK|DOMAIN|PROTOCOL)|MSG_MORE"
    r"|TCP_(USER_TIMEOUT|QUICKACK|CORK|INFO|DEFER_ACCEPT|KEEPIDLE)|SOCK_(CLOEXEC|NONBLOCK)|IP_TRANSPARENT",
    "select": r"epoll|EPOLL\w+",
    "signal": r"pidfd_send_signal|sigtimedwait|sigwaitinfo|SIGPWR|SIGRTM\w+",
    "time": r"CLOCK_(BOOTTIME|TAI)|pthread_getcpuclockid",
    "fcntl": r"F_[GS]ETPIPE_SZ|F_\w+_SEALS|FICLONE\w*",
    "resource": r"prlimit|RUSAGE_THREAD",
}
FOLDERS = ("/proc/", "/sys/", "/run/", "/dev/shm/", "/etc/apt/", "/etc/os-release")
PROGRAMS = {
    *("ip", "nft", "iptables", "ss", "setpriv", "setsid", "unshare", "nsenter", "flock", "timeout", "getent"),
    *("systemctl", "apt-get", "dpkg", "mmdebstrap", "sha256sum", "losetup"),
}
SOCKET_PATH_BYTES_MAX = 103


def refuse(event: str, arguments: tuple[Any, ...]) -> None:
    if event in ("open", "os.listdir", "os.scandir") and str(arguments[0]).startswith(FOLDERS):
        raise FileNotFoundError(errno.ENOENT, "macOS has no such file", str(arguments[0]))
    if event in ("subprocess.Popen", "os.exec", "os.posix_spawn") and os.path.basename(arguments[0]) in PROGRAMS:
        raise FileNotFoundError(errno.ENOENT, "macOS has no such program", arguments[0])
    if event in ("socket.bind", "socket.connect") and not is_usable(arguments[1]):
        raise OSError(errno.EADDRNOTAVAIL, f"macOS cannot use the address {arguments[1]!r}")


def is_usable(address: Any) -> bool:
    if isinstance(address, tuple):
        return address[0] == "127.0.0.1" or not str(address[0]).startswith("127.")
    path = os.fsencode(address)
    return len(path) <= SOCKET_PATH_BYTES_MAX and not path.startswith(b"\0")


def hide() -> None:
    socket = import_module("socket")
    vars(socket)["TCP_KEEPALIVE"] = socket.TCP_KEEPIDLE
    for name, pattern in NAMES.items():
        members = vars(import_module(name))
        for member in [member for member in members if re.fullmatch(pattern, member)]:
            del members[member]
            if member in members.get("__all__", ()):
                members["__all__"].remove(member)
    selectors = import_module("selectors")
    vars(selectors)["DefaultSelector"] = selectors.PollSelector
    vars(platform)["system"] = lambda: "Darwin"
    sys.addaudithook(refuse)


# pip would load the libraries of macOS.
if __name__ == "sitecustomize" and sys.platform == "linux" and sys.orig_argv[1:3] != ["-m", "pip"]:
    hide()
