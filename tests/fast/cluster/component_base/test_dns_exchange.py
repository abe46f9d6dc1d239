"""A query by UDP has its own socket, accepts only its response, and leaves nothing open."""

import asyncio
import socket
from collections.abc import Iterator
from typing import Any

import pytest

from k8sfromscratch.component_base import dns_exchange
from k8sfromscratch.component_base.dns_exchange import DatagramPool, exchange_by_udp
from k8sfromscratch.core.protocols.dns.forwarding import Upstream


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind(("127.0.0.1", 0))
        udp.setblocking(False)
        yield udp


async def start_exchange(server: socket.socket, packet: bytes) -> tuple[asyncio.Task[bytes], Any]:
    """Returns the exchange, and the address from which the server has received its query."""
    exchange = asyncio.create_task(exchange_by_udp(Upstream(*server.getsockname()), packet, 60))
    received, sender = await asyncio.get_running_loop().sock_recvfrom(server, 512)
    assert received == packet
    return exchange, sender


def test_each_query_has_its_own_port_and_ignores_other_identifiers_and_senders(server: socket.socket) -> None:
    async def run() -> None:
        first, first_sender = await start_exchange(server, b"01 query")
        second, second_sender = await start_exchange(server, b"02 query")
        assert first_sender != second_sender
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
            stranger.sendto(b"01 of a stranger", first_sender)
        for packet in (b"", b"02 for the other port", b"01 response", b"01 again"):
            server.sendto(packet, first_sender)
        server.sendto(b"02 response", second_sender)
        assert (await first, await second) == (b"01 response", b"02 response")

    asyncio.run(run())


def test_a_canceled_query_frees_its_port(server: socket.socket) -> None:
    async def run() -> None:
        exchange, sender = await start_exchange(server, b"01 query")
        exchange.cancel()
        await asyncio.wait([exchange])
        with pytest.raises(ConnectionRefusedError):
            await exchange_by_udp(Upstream(*sender), b"02 query", 60)

    asyncio.run(run())


def test_a_silent_server_causes_a_timeout(server: socket.socket) -> None:
    with pytest.raises(TimeoutError):
        asyncio.run(exchange_by_udp(Upstream(*server.getsockname()), b"01 query", 0.01))


def test_a_pool_uses_a_port_only_briefly_and_keeps_no_early_response(server: socket.socket, monkeypatch) -> None:
    async def ask(pool: DatagramPool, ident: bytes) -> Any:
        exchange = asyncio.create_task(pool.exchange(ident, 60))
        _, sender = await asyncio.get_running_loop().sock_recvfrom(server, 512)
        server.sendto(ident + b" response", sender)
        assert await exchange == ident + b" response"
        return sender

    async def run() -> None:
        pool = DatagramPool(Upstream(*server.getsockname()))
        monkeypatch.setattr(dns_exchange, "REUSE_S", 60)
        sender = await ask(pool, b"01")
        server.sendto(b"02 forged in advance", sender)
        await asyncio.sleep(0.01)
        assert await ask(pool, b"02") == sender
        pool.close()
        monkeypatch.setattr(dns_exchange, "REUSE_S", 0.001)
        sender = await ask(pool, b"03")
        await asyncio.sleep(0.01)
        with pytest.raises(ConnectionRefusedError):
            await exchange_by_udp(Upstream(*sender), b"04", 60)

    asyncio.run(run())
