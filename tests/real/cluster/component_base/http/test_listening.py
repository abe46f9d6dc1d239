"""Opens listening sockets, reports the addresses that are not available, and limits the handshakes."""

import asyncio
import select
import socket
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import uvloop

from tests.support.cluster.component_base.listening import _respond
from tests.support.fakes.tls_server import tls_server
from tests.support.slow_clients.cases import build_client_hello


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def test_a_handshake_does_not_wait_for_all_those_of_another_address(run: Any, tmp_path: Path) -> None:
    async def test() -> None:
        async with tls_server(_respond, tmp_path) as server:
            with ExitStack() as stack:
                *crowd, other = (
                    stack.enter_context(socket.create_connection((server.host, server.port), None, (source, 0)))
                    for source in [*["127.0.0.1"] * 100, "127.0.0.2"]
                )
                answered = select.poll()
                for client in (*crowd, other):
                    client.sendall(build_client_hello())
                    answered.register(client, select.POLLIN)
                other.setblocking(False)
                assert await asyncio.get_running_loop().sock_recv(other, 1)
                assert len(answered.poll(0)) < 50

    run(test())
