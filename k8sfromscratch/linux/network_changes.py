"""Reports whether the kernel's network settings have changed, without reading them and without starting a program.

    links, addresses, routes, neighbors   the kernel queues a message for each change (rtnetlink(7))
    nftables, also through iptables-nft   each transaction increases one number, the generation

Subscribing to the changes of nftables would let the kernel build a message for each element that kube-proxy writes.
"""

import errno
import socket
import struct
from collections.abc import Collection
from pathlib import Path

LEGACY_TABLES = (Path("/proc/net/ip_tables_names"), Path("/proc/net/ip6_tables_names"))
_LINKS, _NEIGHBORS, _ADDRESSES, _ROUTES = 0x1, 0x4, 0x10 | 0x100, 0x40 | 0x400
_NEW_NEIGHBOR, _DELETED_NEIGHBOR = 28, 29
_NOTIFICATION = struct.Struct("=4xH10x4xi")
"""The type of a message, and the device if it is about a neighbor."""
_NETLINK_NETFILTER = 12
_GET_GENERATION = struct.pack("=IHHII4x", 20, 10 << 8 | 16, 1, 0, 0)
_GENERATION = struct.Struct("=4xH10x4x4x4s")
"""The type of the answer, and the value of its first attribute."""
_NEW_GENERATION = 10 << 8 | 15


def read_generation() -> bytes | None:
    """Returns a value that changes with each transaction of nftables, or None if the kernel does not report it."""
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, _NETLINK_NETFILTER) as kernel:
            kernel.send(_GET_GENERATION)  # the kernel answers before this call returns
            kind, generation = _GENERATION.unpack_from(kernel.recv(256))
    except OSError:
        return None
    return generation if kind == _NEW_GENERATION else None


def has_legacy_filter() -> bool:
    """Returns whether iptables-legacy may filter packets. The kernel reports no changes of these rules."""
    try:
        return any(path.exists() and "filter" in path.read_text().split() for path in LEGACY_TABLES)
    except OSError:
        return True


class NetworkChanges:
    """Collects the changes in the current network namespace until `close`. Raises OSError."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
        self._socket.bind((0, _LINKS | _NEIGHBORS | _ADDRESSES | _ROUTES))
        self._generation = read_generation()

    def close(self) -> None:
        self._socket.close()

    def take(self, devices: Collection[int]) -> bool:
        """Returns whether anything may have changed since the last call.

        Neighbors and forwarding entries count only on the devices with these indexes. On others, they change with traffic.
        """
        before, self._generation = self._generation, read_generation()
        has_changed = before is None or before != self._generation
        while True:
            try:
                kind, device = _NOTIFICATION.unpack(self._socket.recv(_NOTIFICATION.size))
                has_changed |= kind not in (_NEW_NEIGHBOR, _DELETED_NEIGHBOR) or device in devices
            except BlockingIOError:
                return has_changed
            except OSError as error:
                if error.errno != errno.ENOBUFS:
                    raise
                has_changed = True  # the kernel has dropped messages
