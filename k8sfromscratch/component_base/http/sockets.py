"""Sets the options of TCP sockets: detects dead peers, and limits how much a peer can send at once.

If a machine loses power, TCP alone would notice only after hours. So each connection has two options of the kernel:

    keepalive       probes an idle connection and closes it if the peer does not respond
    user timeout    closes a connection if the peer does not acknowledge or read sent data in time (Linux only)
"""

import asyncio
import socket
import struct
import sys
from contextlib import suppress
from typing import Any

IDLE_S, PROBE_EVERY_S, PROBES = 15, 10, 3
"""The idle time is Go's default. A dead peer is detected in 45 s, before its leases and nodes expire after 60 s."""
TENANT_BUFFER_BYTES = 16 * 1024
"""The event loop parses all that a socket has received in one turn. One MiB of tiny chunks or headers takes 0.2 s."""
RECEIVE_BYTES = 32 * 1024
"""Linux doubles this value. TLS keeps two buffers as large as a connection's largest read, 600 KiB without a limit."""
UNSENT_BYTES = 256 * 1024
"""Without a limit, the kernel keeps 4 MiB for each client that does not read."""
STREAM_RECEIVE_BYTES = 4 * 1024**2
_SO_BUF_LOCK = 72


def limit_buffers(sock: socket.socket, transport: asyncio.Transport) -> None:
    """Limits the bytes that the kernel and TLS hold for a client of a server."""
    if sock.family in (socket.AF_INET, socket.AF_INET6):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)
    limit_unsent(transport)
    if hasattr(transport, "set_read_buffer_limits"):  # only TLS, which has these buffers on top of the socket's
        transport.set_read_buffer_limits(RECEIVE_BYTES)
        transport.set_write_buffer_limits(RECEIVE_BYTES)


def limit_unsent(transport: asyncio.Transport, size_bytes: int = UNSENT_BYTES) -> None:
    """Sets how many bytes the kernel accepts that it cannot send yet."""
    sock = transport.get_extra_info("socket")
    if sock is not None and sock.family in (socket.AF_INET, socket.AF_INET6) and hasattr(socket, "TCP_NOTSENT_LOWAT"):
        with suppress(OSError):  # the client has left
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, size_bytes)


def reset_at_close(transport: asyncio.Transport) -> None:
    """Lets the peer get an error instead of a normal end when the connection is closed."""
    if (sock := transport.get_extra_info("socket")) is not None:
        with suppress(OSError):  # the client has left
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def widen_receive_buffer(sock: socket.socket) -> None:
    """Ends the limit for a stream such as that of `kubectl cp`, which would be slow over a long distance."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, STREAM_RECEIVE_BYTES)
    if sys.platform == "linux":
        with suppress(OSError):  # before Linux 5.14, the kernel cannot adapt the size again
            sock.setsockopt(socket.SOL_SOCKET, _SO_BUF_LOCK, 0)


def create_tenant_socket(address: tuple[Any, ...]) -> socket.socket:
    """Creates a socket for aiohttp to a server that a tenant controls. `address` is a result of getaddrinfo."""
    sock = socket.socket(*address[:3])
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, TENANT_BUFFER_BYTES)
    return sock


def watch_peer(sock: socket.socket, *, stall_max_s: float) -> None:
    """Enables the detection. `stall_max_s` limits how long sent data may remain unacknowledged; 0 leaves this to TCP's
    retries.
    """
    if sock.family not in (socket.AF_INET, socket.AF_INET6):
        return
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    # macOS has another name for the first option, and no user timeout.
    keep_idle = getattr(socket, "TCP_KEEPIDLE", None) or socket.TCP_KEEPALIVE  # type: ignore[attr-defined]
    sock.setsockopt(socket.IPPROTO_TCP, keep_idle, IDLE_S)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, PROBE_EVERY_S)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, PROBES)
    if hasattr(socket, "TCP_USER_TIMEOUT"):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(stall_max_s * 1000))
