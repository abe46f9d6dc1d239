"""Sends one query to a name server by UDP, and returns its response.

Each query gets a new socket. So a forged response must contain the right port, identifier and question (RFC 5452).
"""

import asyncio

from k8sfromscratch.core.dns.forwarding import Upstream


class _ResponseReceiver(asyncio.DatagramProtocol):
    def __init__(self, ident: bytes) -> None:
        self._ident = ident
        self.response: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def datagram_received(self, data: bytes, addr: object) -> None:
        if data[:2] == self._ident and not self.response.done():
            self.response.set_result(data)

    def error_received(self, exc: Exception) -> None:
        if not self.response.done():
            self.response.set_exception(exc)


async def exchange_by_udp(upstream: Upstream, packet: bytes) -> bytes:
    """Returns the response with the query's identifier. Raises OSError."""
    transport, protocol = await asyncio.get_running_loop().create_datagram_endpoint(
        lambda: _ResponseReceiver(packet[:2]), remote_addr=(upstream.address, upstream.port)
    )
    try:
        transport.sendto(packet)
        return await protocol.response
    finally:
        transport.close()
