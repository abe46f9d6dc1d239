"""Sends queries to a name server by UDP, and returns its responses.

A forged response must contain the right port, identifier and question (RFC 5452). So a socket carries one query at a time,
and gets none after REUSE_S: a port then stays open hardly longer than for one slow query. The sockets have no transport of
asyncio, whose set-up costs several times as much as an exchange.
"""

import asyncio
import socket
from contextlib import closing

from k8sfromscratch.core.protocols.dns.forwarding import Upstream

DATAGRAM_MAX_BYTES = 65535
REUSE_S = 0.25
"""Opening and closing a socket for each query would be a third of the work of a busy server."""


async def exchange_by_udp(upstream: Upstream, packet: bytes, timeout_s: float) -> bytes:
    """Returns the response with the query's identifier. Raises OSError, which includes TimeoutError."""
    with closing(DatagramPool(upstream)) as pool:
        return await pool.exchange(packet, timeout_s)


class DatagramPool:
    """The sockets for one name server."""

    def __init__(self, upstream: Upstream) -> None:
        self._upstream = upstream
        self._idle: list[_Port] = []
        self._renewal: asyncio.TimerHandle | None = None

    async def exchange(self, packet: bytes, timeout_s: float) -> bytes:
        """Behaves like `exchange_by_udp`."""
        loop = asyncio.get_running_loop()
        idle = self._idle
        port = idle.pop() if idle else _Port(self._upstream, loop)
        self._renewal = self._renewal or loop.call_later(REUSE_S, self.close)
        port.ident, port.response = packet[:2], loop.create_future()
        timer = loop.call_later(timeout_s, port.fail, TimeoutError)  # a third of the cost of `asyncio.timeout`
        is_reusable = False
        try:
            port.socket.send(packet)
            response = await port.response
            is_reusable = idle is self._idle
            return response
        finally:
            timer.cancel()
            if is_reusable:
                idle.append(port)
            else:
                port.close()

    def close(self) -> None:
        """Closes the idle sockets now, and the others after their queries. Later queries get new ones."""
        if self._renewal:
            self._renewal.cancel()
        for port in self._idle:
            port.close()
        self._idle, self._renewal = [], None


class _Port:
    """Drops each datagram that is not the response to its present query."""

    ident: bytes
    response: asyncio.Future[bytes]

    def __init__(self, upstream: Upstream, loop: asyncio.AbstractEventLoop) -> None:
        self.socket, self._loop = _connect(upstream), loop
        loop.add_reader(self.socket.fileno(), self._receive)

    def fail(self, error: type[OSError] | OSError) -> None:
        if not self.response.done():
            self.response.set_exception(error)

    def close(self) -> None:
        self._loop.remove_reader(self.socket.fileno())
        self.socket.close()

    def _receive(self) -> None:
        try:
            data = self.socket.recv(DATAGRAM_MAX_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            return self.fail(error)
        if data[:2] == self.ident and not self.response.done():
            self.response.set_result(data)


def _connect(upstream: Upstream) -> socket.socket:
    """Raises OSError."""
    family, address = socket.AF_INET, (upstream.address, upstream.port)
    if ":" in upstream.address:  # only getaddrinfo keeps the interface of a link-local address
        family, _, _, _, address = socket.getaddrinfo(*address, flags=socket.AI_NUMERICHOST)[0]  # type: ignore[assignment]
    udp = socket.socket(family, socket.SOCK_DGRAM)
    try:
        udp.setblocking(False)
        udp.connect(address)
    except OSError:
        udp.close()
        raise
    return udp
