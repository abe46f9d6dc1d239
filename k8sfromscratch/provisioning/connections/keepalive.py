"""Detects machines that end during an SSH operation. Without this, the operation would wait forever."""

import socket
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from paramiko import SSHClient

KEEPALIVE_INTERVAL_S = 5
UNANSWERED_S = 20
REKEY_BYTES = 2**40
"""paramiko hangs if a command ends during a key exchange that it has begun itself. The server begins them instead."""


def keep_alive(client: "SSHClient | None") -> None:
    """Lets the connection fail if the machine has acknowledged nothing for `UNANSWERED_S`."""
    transport = client.get_transport() if client is not None else None
    if transport is None:
        return
    transport.set_keepalive(KEEPALIVE_INTERVAL_S)
    transport.packetizer.REKEY_BYTES = REKEY_BYTES
    connection: Any = transport.sock
    # A connection through another machine (ProxyJump, ProxyCommand) is not a socket.
    if hasattr(connection, "setsockopt"):
        # paramiko sends a command as several small packets, which would wait for delayed acknowledgments.
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if hasattr(socket, "TCP_USER_TIMEOUT"):  # only Linux has it
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNANSWERED_S * 1000)
