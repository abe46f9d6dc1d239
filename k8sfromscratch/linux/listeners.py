"""Lists the listening TCP sockets of a network namespace (sock_diag(7)).

/proc/net/tcp has the same data, but each read walks the kernel's table of all connections.
"""

import os
import socket
import struct
from collections.abc import Iterator

NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST, _ERROR, _DONE, _LISTEN = 20, 0x301, 2, 3, 10
_HEAD = struct.Struct("=IHHII")
_REQUEST = struct.Struct("=BBxxI48x")
_SOCKET = struct.Struct("=4x2s2x16s44xI")
"""Port, address and inode in the kernel's description of a socket."""


def list_listeners(netlink: socket.socket) -> Iterator[tuple[str, int, int]]:
    """Yields address, port and inode in the namespace of a NETLINK_SOCK_DIAG socket. Raises OSError."""
    for family, size in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << _LISTEN)
        netlink.send(_HEAD.pack(_HEAD.size + len(request), _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST, 0, 0) + request)
        for message in _read_dump(netlink):
            port, address, inode = _SOCKET.unpack_from(message)
            yield socket.inet_ntop(family, address[:size]), int.from_bytes(port), inode


def _read_dump(netlink: socket.socket) -> Iterator[bytes]:
    while True:
        data = netlink.recv(65536)
        while data:
            length, kind, *_ = _HEAD.unpack_from(data)
            message, data = data[_HEAD.size : length], data[(length + 3) & ~3 :]
            if kind in (_DONE, _ERROR):
                if code := -struct.unpack_from("=i", message)[0]:
                    raise OSError(code, f"sock_diag: {os.strerror(code)}")
                return
            yield message
