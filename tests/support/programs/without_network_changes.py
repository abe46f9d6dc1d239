"""Runs a program that must not notice changes of the machine's addresses: `python THIS_FILE PROGRAM ARGUMENTS…`.

After each such change, Chromium fails all requests that still wait for their connection with ERR_NETWORK_CHANGED, also
those to 127.0.0.1. Tests with containers cause these changes, and Chromium has no flag to ignore them. It receives them
from a netlink socket, so a seccomp filter refuses this socket. Chromium then assumes that it is always online.
"""

import ctypes
import errno
import os
import socket
import sys

from k8sfromscratch.native_runtime import seccomp

PR_SET_NO_NEW_PRIVS = 38


def main() -> None:
    arguments = {0: socket.AF_NETLINK, 2: socket.NETLINK_ROUTE}
    conditions = [{"index": index, "value": int(value), "op": "SCMP_CMP_EQ"} for index, value in arguments.items()]
    rule = {"names": ["socket"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.EAFNOSUPPORT, "args": conditions}
    ctypes.CDLL(None).prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)  # if this fails, `install` reports it
    seccomp.install(seccomp.compile_profile({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}))
    os.execv(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
