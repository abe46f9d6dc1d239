"""Forwards the bytes of one connection in both directions, with flow control.

    client ── RelayEnd ── RelayEnd ── server          each RelayEnd writes what it receives to its peer

If one side closes only its sending direction, the other side is informed and can still respond. The connection is
closed after both sides have finished, or after one fails.
"""

import asyncio
import socket
from collections.abc import Callable
from typing import cast

from k8sfromscratch.component_base.http.sockets import watch_peer

STALL_MAX_S = 30.0
"""If a side does not accept data for this time, it counts as failed."""


class RelayEnd(asyncio.Protocol):
    """One side of a forwarded connection.

    `on_made` is called when it is connected, `on_end` when it is closed.
    """

    def __init__(self, on_made: Callable[[], None], on_end: Callable[[], None]) -> None:
        self._on_made, self._on_end = on_made, on_end
        self._peer: RelayEnd | None = None
        self._transport: asyncio.Transport | None = None
        self._ended = False
        """True if this side will send no more data."""
        self._early = b""
        """Data that arrived before this side had a peer. uvloop starts to read after `connection_made`, and ignores a
        pause that is requested there.
        """

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        sock = cast("socket.socket", transport.get_extra_info("socket"))
        watch_peer(sock, stall_max_s=STALL_MAX_S)
        self._on_made()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        if self._peer is not None:
            if exc is None:
                self._peer.close()
            else:
                self._peer.abort()
        self._on_end()

    def data_received(self, data: bytes) -> None:
        if self._peer is None:
            self._early += data
            assert self._transport is not None
            self._transport.pause_reading()  # until there is a peer
        elif self._peer._transport is not None:
            self._peer._transport.write(data)

    def eof_received(self) -> bool:
        self._ended = True
        peer = self._peer
        if peer is None:
            return True  # `join` informs the peer
        if peer._transport is None or peer._ended:
            peer.close()
            return False
        peer._transport.write_eof()
        return True

    def pause_writing(self) -> None:
        if self._peer is not None and self._peer._transport is not None:
            self._peer._transport.pause_reading()

    def resume_writing(self) -> None:
        if self._peer is not None and self._peer._transport is not None:
            self._peer._transport.resume_reading()

    @property
    def open(self) -> bool:
        return self._transport is not None

    def close(self) -> None:
        """Closes the connection after all buffered data was sent."""
        if self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()


def join(client: RelayEnd, server: RelayEnd) -> None:
    """Connects two sides. If one of them is already closed, closes the other."""
    if client._transport is None or server._transport is None:
        client.abort()
        server.abort()
        return
    client._peer, server._peer = server, client
    for end, own, other in (
        (client, client._transport, server._transport),
        (server, server._transport, client._transport),
    ):
        if end._early:
            own.resume_reading()  # before the write, which may pause it again
            other.write(end._early)
            end._early = b""
        if end._ended:
            other.write_eof()
