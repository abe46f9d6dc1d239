"""Connects a WebSocket of the browser to the apiserver: watches, followed logs, and terminals."""

import logging
from collections.abc import Mapping, Sequence
from http import HTTPStatus

import aiohttp

from k8sfromscratch.client.https import HttpsTransport, Refused
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.http.messages import Connection, Request
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.core.protocols.streams.websocket import Closed, WebSocketServer
from k8sfromscratch.core.protocols.streams.websocket_handshake import build_handshake_response

log = logging.getLogger(__name__)

CHUNK_BYTES = 2**16


async def relay(
    browser: Connection,
    request: Request,
    transport: HttpsTransport,
    credentials: Mapping[str, str],
    protocols: Sequence[str],
) -> None:
    """Forwards messages in both directions until one side closes. `credentials` are headers for the apiserver."""
    try:
        server = await transport.open_websocket(request.raw_path, headers=credentials, protocols=protocols)
    except TransportError as error:
        # The browser hides this answer from the page. The page asks again with an ordinary request.
        status = HTTPStatus(error.status if isinstance(error, Refused) else HTTPStatus.BAD_GATEWAY)
        browser.writer.write(f"HTTP/1.1 {status} {status.phrase}\r\nContent-Length: 0\r\n\r\n".encode())
        return
    key = request.headers.get("sec-websocket-key", "")
    browser.writer.write(build_handshake_response(key, server.protocol or ""))
    frames = WebSocketServer(has_channels=True)  # the browser sends messages only to terminals
    try:
        await run_until_first(_send_to_browser(server, frames, browser), _send_to_server(browser, frames, server))
    except (aiohttp.ClientError, OSError) as error:
        log.debug("%s: the connection broke: %s", request.path, error)
    finally:
        await server.close()


async def _send_to_browser(
    server: aiohttp.ClientWebSocketResponse, frames: WebSocketServer, browser: Connection
) -> None:
    async for message in server:
        if message.type in (aiohttp.WSMsgType.TEXT, aiohttp.WSMsgType.BINARY):
            frames.send(message.data)
            await _flush(frames, browser)
    frames.close()
    await _flush(frames, browser)


async def _send_to_server(
    browser: Connection, frames: WebSocketServer, server: aiohttp.ClientWebSocketResponse
) -> None:
    data = browser.initial or await browser.reader.read(CHUNK_BYTES)
    while data:
        for event in frames.receive(data):
            if isinstance(event, Closed):
                await _flush(frames, browser)
                return
            await server.send_bytes(event.data)
        browser.note_unfinished(frames.unfinished_bytes)
        await _flush(frames, browser)
        data = await browser.reader.read(CHUNK_BYTES)


async def _flush(frames: WebSocketServer, browser: Connection) -> None:
    browser.writer.write(frames.take())
    await browser.writer.drain()
