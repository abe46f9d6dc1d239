"""Opens listening sockets, reports the addresses that are not available, and limits the handshakes."""

import asyncio
import base64
import errno
import gc
import socket
import ssl
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest
import uvloop

from k8sfromscratch.component_base.http import listening
from k8sfromscratch.component_base.http.listening import bind, open_wildcard
from tests.support.cluster.component_base.listening import _respond
from tests.support.fakes.tls_server import tls_server


@pytest.mark.parametrize(("kind", "protocol"), [(socket.SOCK_STREAM, "tcp"), (socket.SOCK_DGRAM, "udp")])
def test_the_error_names_the_address(kind: socket.SocketKind, protocol: str) -> None:
    with open_wildcard(kind, 0) as first:
        if kind == socket.SOCK_STREAM:
            first.listen()
        port = first.getsockname()[1]
        with pytest.raises(OSError, match=rf"listen {protocol} \S+:{port}: Address already in use") as error:
            open_wildcard(kind, port)
        assert error.value.errno == errno.EADDRINUSE
    with (
        socket.socket(socket.AF_INET, kind) as other,
        pytest.raises(OSError, match=f"listen {protocol} 203.0.113.1:53"),
    ):
        bind(other, "203.0.113.1", 53)


async def _wait_for_end(client: socket.socket) -> None:
    client.setblocking(False)
    with suppress(ConnectionResetError):
        assert await asyncio.wait_for(asyncio.get_running_loop().sock_recv(client, 1), 30) == b""


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def test_a_closed_server_leaves_no_connection_that_has_just_arrived(run: Any, tmp_path: Path) -> None:
    async def test() -> None:
        for turns in range(8):
            with socket.socket() as client:
                async with tls_server(_respond, tmp_path) as server:
                    client.connect((server.host, server.port))
                    for _ in range(turns):
                        await asyncio.sleep(0)
                await _wait_for_end(client)

    run(test())
    gc.collect()  # warns about each socket that is still open


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def test_the_address_with_the_most_handshakes_loses_its_oldest(
    run: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listening, "HANDSHAKES_MAX", 4)
    monkeypatch.setattr(listening, "HANDSHAKE_MIN_S", 0.1)

    async def test() -> None:
        async with tls_server(_respond, tmp_path) as server:
            tls = ssl.create_default_context(cadata=base64.b64decode(server.ca_bundle).decode())
            with ExitStack() as stack:
                other, *crowd = (
                    stack.enter_context(socket.create_connection((server.host, server.port), None, (source, 0)))
                    for source in ["127.0.0.2", *["127.0.0.1"] * 6]
                )
                for client in crowd[:3]:
                    await _wait_for_end(client)
                for client in (other, *crowd[3:]):
                    reader, writer = await asyncio.open_connection(sock=client, ssl=tls, server_hostname=server.host)
                    writer.write(b"GET / HTTP/1.0\r\n\r\n")
                    assert (await reader.read()).startswith(b"HTTP/1.1 200")
                    writer.close()
                    await writer.wait_closed()

    run(test())


def test_a_client_that_begins_no_handshake_is_disconnected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listening, "HELLO_MAX_S", 0.01)

    async def test() -> None:
        async with tls_server(_respond, tmp_path) as server:
            with socket.create_connection((server.host, server.port)) as client:
                await _wait_for_end(client)

    asyncio.run(test())
