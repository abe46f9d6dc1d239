"""The kubelet's tunnel between a client and the runtime's streaming server, with real sockets."""

import asyncio
import errno
import logging

from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.kubelet.server.streaming import tunnel

HEAD = (
    b"POST /exec/default/web/app?command=cat HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade:"
    b" SPDY/3.1\r\nX-Stream-Protocol-Version: v4.channel.k8s.io\r\nX-Stream-Protocol-Version:"
    b" channel.k8s.io\r\nAuthorization: Bearer secret\r\nContent-Length: 0\r\n\r\n"
)


async def _through(runtime_says, story) -> None:
    runtime = await asyncio.start_server(runtime_says, "127.0.0.1", 0)
    port = runtime.sockets[0].getsockname()[1]

    async def handle(request: Request) -> Response | Upgrade:
        return tunnel(request, f"http://127.0.0.1:{port}/exec/TOKEN")

    server = await serve(handle, host="127.0.0.1", port=0)
    try:
        async with asyncio.timeout(60):
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
            await story(reader, writer)
            writer.close()
            await writer.wait_closed()
    finally:
        runtime.close()
        await runtime.wait_closed()
        await server.close(grace_s=0)


def test_the_request_and_all_data_are_forwarded_with_half_close():
    heads: list[bytes] = []

    async def runtime_says(reader, writer):
        heads.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: SPDY/3.1\r\nConnection: Upgrade\r\n\r\n")
        sent = await reader.read()
        writer.write(sent[::-1])
        writer.close()

    async def story(reader, writer):
        writer.write(HEAD)
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 101")
        writer.write(b"bytes")
        writer.write_eof()
        assert await reader.read() == b"bytes"[::-1]

    asyncio.run(_through(runtime_says, story))
    lines = heads[0].decode().split("\r\n")
    assert lines[0] == "POST /exec/TOKEN HTTP/1.1"
    assert [line for line in lines if line.startswith("x-stream")] == [
        "x-stream-protocol-version: v4.channel.k8s.io",
        "x-stream-protocol-version: channel.k8s.io",
    ]
    assert not any("secret" in line for line in lines)
    assert "upgrade: SPDY/3.1" in lines


def test_an_error_of_the_runtime_is_forwarded():
    async def runtime_says(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async def story(reader, writer):
        writer.write(HEAD)
        assert (await reader.read()).startswith(b"HTTP/1.1 404 Not Found")

    asyncio.run(_through(runtime_says, story))


def test_the_runtimes_connection_is_closed_after_the_client_disconnects():
    left = asyncio.Event()

    async def runtime_says(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\n\r\n")
        assert await reader.read() == b""
        left.set()
        writer.close()

    async def story(reader, writer):
        writer.write(HEAD)
        await reader.readuntil(b"\r\n\r\n")
        writer.close()
        await left.wait()

    asyncio.run(_through(runtime_says, story))


def test_a_failed_half_close_ends_the_stream_without_an_error(monkeypatch, caplog):
    def fail(self):
        raise OSError(errno.ENOTCONN, "Transport endpoint is not connected")

    async def runtime_says(reader, writer):
        await reader.read()
        writer.close()

    async def story(reader, writer):
        writer.write(HEAD)
        writer.transport.write_eof()
        await reader.read()

    monkeypatch.setattr(asyncio.StreamWriter, "write_eof", fail)
    asyncio.run(_through(runtime_says, story))
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]


def test_a_missing_streaming_server_causes_status_502():
    async def main() -> bytes:
        async def handle(request: Request) -> Response | Upgrade:
            return tunnel(request, "http://127.0.0.1:1/exec/TOKEN")

        server = await serve(handle, host="127.0.0.1", port=0)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(HEAD)
        answer = await reader.read()
        writer.close()
        await writer.wait_closed()
        await server.close(grace_s=0)
        return answer

    assert asyncio.run(main()).startswith(b"HTTP/1.1 502 Bad Gateway")
