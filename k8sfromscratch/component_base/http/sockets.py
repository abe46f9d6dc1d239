"""Sets the options of TCP sockets: detects dead peers, and limits how much a tenant's server can send at once.

If a machine loses power, TCP alone would notice only after hours. So each connection has two options of the kernel:

    keepalive       probes an idle connection and closes it if the peer does not respond
    user timeout    closes a connection if the peer does not acknowledge or read sent data in time (Linux only)
"""

import socket
from typing import Any

IDLE_S, PROBE_EVERY_S, PROBES = 15, 10, 3
"""The idle time is Go's default. A dead peer is detected in 45 s, before its leases and nodes expire after 60 s."""
TENANT_BUFFER_BYTES = 16 * 1024
"""The event loop parses all that a socket has received in one turn. One MiB of tiny chunks or headers takes 0.2 s."""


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
