"""One pod cannot use all connections or all waiting queries of the DNS server."""

import asyncio
import socket

import pytest

from k8sfromscratch.components.dns import listeners
from tests.support.hostile_node.dns import build_query, frame, run_server


def test_a_new_client_gets_a_connection_of_the_client_with_the_most(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listeners, "TCP_CONNECTIONS_MAX", 3)
    monkeypatch.setattr(listeners, "TCP_IDLE_S", 3600)
    writers = list[asyncio.StreamWriter]()

    async def is_answered(port: int, address: str) -> bool:
        reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(address, 0))
        writers.append(writer)
        writer.write(frame(build_query()))
        try:
            return bool(await reader.read(512))
        except ConnectionError:
            return False

    async def main() -> list[bool]:
        async with run_server() as port:
            answered = [await is_answered(port, f"127.0.0.{number}") for number in (2, 2, 2, 2, 3, 2)]
            for writer in writers:
                writer.close()
            return answered

    assert asyncio.run(main()) == [True, True, True, False, True, False]


def test_queries_that_wait_for_a_silent_server_leave_room_for_other_clients(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listeners, "UDP_TASKS_MAX", 3)
    monkeypatch.setattr(listeners, "CLIENT_TASKS_MAX", 2)

    async def main() -> None:
        async with run_server() as port, asyncio.timeout(60):
            with socket.socket(type=socket.SOCK_DGRAM) as hostile, socket.socket(type=socket.SOCK_DGRAM) as other:
                other.bind(("127.0.0.2", 0))
                other.setblocking(False)
                for _ in range(5):
                    hostile.sendto(build_query(b"\4slow\0"), ("127.0.0.1", port))
                other.sendto(build_query(), ("127.0.0.1", port))
                assert await asyncio.get_running_loop().sock_recv(other, 512)

    asyncio.run(main())
