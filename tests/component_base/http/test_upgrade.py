"""Connections that are handed over to another protocol."""

import asyncio
import logging
import socket
import struct

import pytest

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
