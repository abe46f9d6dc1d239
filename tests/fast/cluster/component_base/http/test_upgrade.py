"""Connections that are handed over to another protocol."""

import asyncio
import logging
import socket
import struct
from contextlib import ExitStack, suppress

import pytest
import uvloop

from k8sfromscratch.component_base.http import budget
from k8sfromscratch.component_base.http.messages import Connection, Request, Upgrade
from k8sfromscratch.component_base.http.server import serve


def test_a_client_that_resets_an_upgraded_connection_causes_no_error_in_the_log(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def scenario() -> None:
        loop = asyncio.get_running_loop()
        ended = asyncio.Event()
        client = socket.socket()
        client.setblocking(False)

        async def run(connection: Connection) -> None:
            # With this option, closing sends a reset. The event loop has not noticed it when this function returns.
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.close()
            ended.set()

        async def handle(request: Request) -> Upgrade:
            return Upgrade(run)

        server = await serve(handle, host="127.0.0.1", port=0)
        await loop.sock_connect(client, ("127.0.0.1", server.port))
        head = b"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
        await loop.sock_sendall(client, head)
        await ended.wait()
        await server.close()

    asyncio.run(scenario())
    assert [record.message for record in caplog.records if record.levelno >= logging.ERROR] == []


@pytest.mark.parametrize("blocked", ["output", "input"])
@pytest.mark.parametrize("run_loop", [asyncio.run, uvloop.run])
def test_the_user_with_the_most_blocked_streams_loses_the_oldest(monkeypatch, blocked, run_loop) -> None:
    """The budget has room for four blocked streams. An idle stream has no charge."""
    monkeypatch.setattr(budget, "CHARGED_MAX_BYTES", 4 * 1024**2)
    accounts: dict[str, budget.Account] = {}
    ended: list[str] = []

    async def handle(request: Request) -> Upgrade:
        async def run(connection: Connection) -> None:
            try:
                while blocked == "output" and "idle" not in request.path:
                    connection.writer.write(bytes(65536))
                    await connection.writer.drain()
                await asyncio.Event().wait()
            finally:
                ended.append(request.path)

        assert request.account is not None
        request.account.identify(request.path.split("/")[1])
        accounts[request.path] = request.account
        return Upgrade(run)

    async def scenario(stack: ExitStack) -> None:
        server = await serve(handle, host="127.0.0.1", port=0)
        for path in ("/b/1", "/a/idle", *(f"/a/{number}" for number in range(1, 6))):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", server.port)))
            client.sendall(f"GET {path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n".encode())
            client.setblocking(False)
            while path not in accounts or ("idle" not in path and accounts[path].charged < 1024**2):
                await asyncio.sleep(0.01)
                if blocked == "input" and path in accounts and "idle" not in path:
                    with suppress(BlockingIOError):
                        client.send(bytes(65536))
        await asyncio.sleep(0)
        assert ended == ["/a/1", "/a/2"]
        await server.close(0)

    with ExitStack() as stack:
        run_loop(asyncio.wait_for(scenario(stack), 60))
