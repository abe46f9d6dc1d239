"""Sends one query to a name server by UDP, and returns its response.

Each query gets a new socket. So a forged response must contain the right port, identifier and question (RFC 5452).
The socket has no transport of asyncio, whose set-up costs several times as much as the exchange.
"""

import asyncio
import socket

from k8sfromscratch.core.protocols.dns.forwarding import Upstream

DATAGRAM_MAX_BYTES = 65535


async def exchange_by_udp(upstream: Upstream, packet: bytes, timeout_s: float) -> bytes:
    """Returns the response with the query's identifier. Raises OSError, which includes TimeoutError."""
    loop = asyncio.get_running_loop()
    response: asyncio.Future[bytes] = loop.create_future()
    with _connect(upstream) as udp:
        udp.send(packet)
        descriptor = udp.fileno()
        loop.add_reader(descriptor, _receive, udp, packet[:2], response)
        timer = loop.call_later(timeout_s, _expire, response)  # a third of the cost of `asyncio.timeout`
        try:
            return await response
        finally:
            timer.cancel()
            loop.remove_reader(descriptor)


def _expire(response: asyncio.Future[bytes]) -> None:
    if not response.done():
        response.set_exception(TimeoutError())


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


def _receive(udp: socket.socket, ident: bytes, response: asyncio.Future[bytes]) -> None:
    if response.done():
        return
    try:
        data = udp.recv(DATAGRAM_MAX_BYTES)
    except BlockingIOError:
        return
    except OSError as error:
        response.set_exception(error)
        return
    if data[:2] == ident:
        response.set_result(data)
