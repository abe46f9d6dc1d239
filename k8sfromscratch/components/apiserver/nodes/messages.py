"""Logs and watches for WebSocket clients, such as browsers. The apiserver ignores messages of the client.

GET …/pods/web/log?follow=true    binary.k8s.io, or no protocol    Each message contains the next bytes of the log.
                                  base64.binary.k8s.io             The same as base64 text.
GET …/pods?watch=true             any                              Each text message contains one event. Messages are
                                                                   binary if the client accepts protobuf.
"""

import asyncio
import base64
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable

from k8sfromscratch.component_base.http.messages import Connection, Request, Upgrade
from k8sfromscratch.components.apiserver.nodes.fetching import Fetched
from k8sfromscratch.components.apiserver.nodes.kubelet import CHUNK_BYTES
from k8sfromscratch.components.apiserver.nodes.tunnel import report_errors, run_until_first
from k8sfromscratch.core.protocols.streams.websocket import Closed, WebSocketServer
from k8sfromscratch.core.protocols.streams.websocket_handshake import BEARER_PROTOCOL, build_handshake_response

LOG_PROTOCOLS = ("binary.k8s.io", "base64.binary.k8s.io", "")

Messages = Callable[[bytes], Iterable[bytes | str]]
"""Splits a chunk into messages."""


def send_log(request: Request, open_log: Callable[[], Awaitable[Fetched]], protocol: str) -> Upgrade:
    """Sends the log in messages. `protocol` is one of LOG_PROTOCOLS. `open_log` raises ApiError."""

    def messages(chunk: bytes) -> Iterable[bytes | str]:
        return [base64.b64encode(chunk).decode() if "base64" in protocol else chunk]

    return _upgrade(request, open_log, protocol, messages)


def send_events(request: Request, events: AsyncIterator[bytes], *, is_protobuf: bool) -> Upgrade:
    """Sends events in messages.

    Each chunk contains complete events: lines of JSON, or protobuf with the length before each event.
    """
    offered = [name.strip() for name in request.headers.get("sec-websocket-protocol", "").split(",")]
    protocol = next((name for name in offered if not name.startswith(BEARER_PROTOCOL)), "")

    async def start() -> AsyncIterator[bytes]:
        return events

    return _upgrade(request, start, protocol, _split_protobuf if is_protobuf else _split_lines)


def _split_lines(chunk: bytes) -> Iterable[str]:
    """Splits the bytes, because a text would also be split at U+2028, which JSON does not escape."""
    start = 0
    while end := chunk.find(b"\n", start) + 1:
        yield str(memoryview(chunk)[start : end - 1], "utf-8")
        start = end


def _split_protobuf(chunk: bytes) -> Iterable[bytes]:
    start = 0
    while start < len(chunk):
        end = start + 4 + int.from_bytes(chunk[start : start + 4])
        yield chunk[start + 4 : end]
        start = end


def _upgrade(
    request: Request, start: Callable[[], Awaitable[AsyncIterator[bytes]]], protocol: str, messages: Messages
) -> Upgrade:
    async def run(client: Connection) -> None:
        async with report_errors(client):
            chunks = await start()
            client.writer.write(build_handshake_response(request.headers.get("sec-websocket-key", ""), protocol))
            try:
                await _send(chunks, client, messages)
            finally:
                await chunks.aclose()  # type: ignore[attr-defined]

    return Upgrade(run)


async def _send(chunks: AsyncIterator[bytes], client: Connection, messages: Messages) -> None:
    websocket = WebSocketServer()
    writing = asyncio.Lock()

    async def flush() -> None:
        """Writes in slices, because TLS keeps buffers of the size of a write. No other frame may come between them."""
        async with writing:
            frames = memoryview(websocket.take())
            for start in range(0, len(frames), CHUNK_BYTES):
                client.writer.write(frames[start : start + CHUNK_BYTES])
                await client.writer.drain()

    async def send_messages(chunk: bytes) -> None:
        """Sends a large chunk in steps, because each byte is copied several times on its way."""
        unsent_bytes = 0
        for message in messages(chunk):
            websocket.send(message)
            unsent_bytes += len(message)
            del message
            if unsent_bytes >= CHUNK_BYTES:
                await flush()
                unsent_bytes = 0

    async def to_client() -> None:
        async for chunk in chunks:
            await send_messages(chunk)
            del chunk  # the next one may take hours
            await flush()
        websocket.close()
        await flush()

    async def from_client() -> None:
        data = client.initial or await client.reader.read(CHUNK_BYTES)
        while data:
            is_closed = any(isinstance(event, Closed) for event in websocket.receive(data))
            client.note_unfinished(websocket.unfinished_bytes)
            await flush()
            if is_closed:
                return
            data = await client.reader.read(CHUNK_BYTES)

    await run_until_first(from_client(), to_client())
