"""Forwards a port of the control host to a port of a machine, through the SSH connection of pyinfra's connector."""

import contextlib
from collections.abc import Iterator
from functools import partial
from typing import Any

import gevent
from gevent.server import StreamServer
from paramiko import SSHException

CHUNK_BYTES = 1 << 16
CONNECTIONS_MAX = 64
"""helm sends many requests at once if it reads the discovery documents."""


@contextlib.contextmanager
def forward_port(connector: Any, port: int) -> Iterator[int | None]:
    """Yields the port on 127.0.0.1 that leads to `port` on the machine's 127.0.0.1, or None without SSH.

    If the machine's SSH server forbids forwarding, each connection is closed at once.
    """
    if hasattr(connector, "relay"):
        relay = partial(connector.relay, port)
    elif hasattr(getattr(connector, "client", None), "get_transport"):
        relay = partial(_relay, connector.client.get_transport(), port)
    else:
        yield None
        return
    server = StreamServer(("127.0.0.1", 0), lambda client, _address: relay(client), spawn=CONNECTIONS_MAX)
    server.start()
    try:
        yield server.server_port
    finally:
        server.stop(timeout=0)


def _relay(transport: Any, port: int, client: Any) -> None:
    with (
        contextlib.suppress(SSHException, OSError, EOFError),
        transport.open_channel("direct-tcpip", ("127.0.0.1", port), client.getpeername()) as channel,
    ):
        copies = [gevent.spawn(_copy, client, channel), gevent.spawn(_copy, channel, client)]
        try:
            gevent.wait(copies, count=1)
        finally:
            gevent.killall(copies)


def _copy(source: Any, target: Any) -> None:
    with contextlib.suppress(OSError, EOFError):
        while chunk := source.recv(CHUNK_BYTES):
            target.sendall(chunk)
