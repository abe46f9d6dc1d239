"""Connects a client to a kubelet for exec, attach and port-forward. There are three ways, depending on the client:

    SPDY client                 The apiserver forwards the request with the kubelet's path, then all bytes.
    WebSocket, exec/attach      It converts the messages to SPDY streams (`core.protocols.streams.remotecommand`).
    WebSocket, port-forward     The messages contain an SPDY connection. It forwards their content (KEP-4006).

If one side closes its connection, the apiserver closes the other one, because TLS has no half-close. SPDY uses FIN
frames instead. The HTTP server then waits until the client has read everything (`component_base.http.upgrade`).
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager

import orjson

from k8sfromscratch.api.errors import ApiError, InternalError
from k8sfromscratch.component_base.http.messages import Connection, Request, Upgrade
from k8sfromscratch.components.apiserver.nodes.kubelet import (
    CHUNK_BYTES,
    ERROR_BYTES_MAX,
    Endpoint,
    dial,
    filter_headers,
)
from k8sfromscratch.core.protocols.streams.remotecommand import SPDY_PROTOCOL, RequestedStreams, Translator
from k8sfromscratch.core.protocols.streams.spdy import SpdyError
from k8sfromscratch.core.protocols.streams.websocket import Closed, Message, WebSocketServer
from k8sfromscratch.core.protocols.streams.websocket_handshake import build_handshake_response

log = logging.getLogger(__name__)

PORT_FORWARD_TUNNEL = "SPDY/3.1+portforward.k8s.io"
PORT_FORWARD_PROTOCOL = "portforward.k8s.io"

READY_TIMEOUT_S = 30.0
"""The timeout for the kubelet's response and streams. Runtimes wait for streams for the same time."""

_PROTOCOL_HEADER = "x-stream-protocol-version"

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def tunnel(request: Request, endpoint: Endpoint, target: str, identity: Sequence[tuple[str, str]] = ()) -> Upgrade:
    """Forwards all bytes of an upgraded connection.

    The apiserver sends nothing from the client before the kubelet has switched protocols. The client could otherwise
    send HTTP requests with the apiserver's certificate (CVE-2018-1002105).
    """
    headers = filter_headers(request.headers) | {"connection": "Upgrade", "upgrade": request.headers.get("upgrade", "")}

    async def talk(client: Connection, kubelet: Stream) -> None:
        reader, writer = kubelet
        client.writer.write(
            await _switch_protocol(kubelet, _build_head(request.method, target, endpoint, headers, identity))
        )
        writer.write(client.initial)
        await run_until_first(_copy(client.reader, writer), _copy(reader, client.writer))

    return _upgrade(endpoint, talk)


def forward_command(
    request: Request, endpoint: Endpoint, target: str, wanted: RequestedStreams, protocol: str
) -> Upgrade:
    """Connects a WebSocket client to exec or attach. `protocol` is the selected subprotocol."""

    async def talk(client: Connection, kubelet: Stream) -> None:
        await _switch_protocol(kubelet, _build_head("POST", target, endpoint, _build_spdy_headers(SPDY_PROTOCOL)))
        client.writer.write(build_handshake_response(request.headers.get("sec-websocket-key", ""), protocol))
        await _translate_streams(Translator(wanted, protocol), client, kubelet)

    return _upgrade(endpoint, talk)


def forward_port(request: Request, endpoint: Endpoint, target: str) -> Upgrade:
    """Connects a WebSocket client whose messages contain SPDY to port-forward."""

    async def talk(client: Connection, kubelet: Stream) -> None:
        await _switch_protocol(
            kubelet, _build_head("POST", target, endpoint, _build_spdy_headers(PORT_FORWARD_PROTOCOL))
        )
        client.writer.write(build_handshake_response(request.headers.get("sec-websocket-key", ""), PORT_FORWARD_TUNNEL))
        await _forward_messages(WebSocketServer(), client, kubelet)

    return _upgrade(endpoint, talk)


def _upgrade(endpoint: Endpoint, talk: Callable[[Connection, Stream], Awaitable[None]]) -> Upgrade:
    async def run(client: Connection) -> None:
        async with report_errors(client), _connect(endpoint) as kubelet:
            await talk(client, kubelet)

    return Upgrade(run)


async def _translate_streams(translator: Translator, client: Connection, kubelet: Stream) -> None:
    reader, writer = kubelet

    def write() -> tuple[bool, bool]:
        """Writes the translated data. Returns whether there was any for the kubelet, and any for the client.

        The caller then waits only for the receiver of its own direction. Otherwise, a command that does not read its
        input would also block its output.
        """
        kubelet_data, client_data = translator.to_kubelet(), translator.to_client()
        writer.write(kubelet_data)
        client.writer.write(client_data)
        return bool(kubelet_data), bool(client_data)

    async def from_kubelet(until: Callable[[], bool]) -> None:
        while not until():
            data = await reader.read(CHUNK_BYTES)
            try:
                if not data:
                    raise SpdyError("the kubelet closed the connection before the command had ended")
                translator.from_kubelet(data)
            except SpdyError as error:
                translator.handle_kubelet_disconnect(
                    orjson.dumps(InternalError(f"error in the stream from the kubelet: {error}").status())
                )
            write()
            await client.writer.drain()

    async def from_client() -> None:
        data = client.initial or await client.reader.read(CHUNK_BYTES)
        while data:
            translator.from_client(data)
            client.note_unfinished(translator.client.unfinished_bytes)
            for_kubelet, for_client = write()
            if for_kubelet:
                await writer.drain()
            if for_client:  # responses to pings
                await client.writer.drain()
            if translator.done:
                return
            data = await client.reader.read(CHUNK_BYTES)

    write()
    try:
        async with asyncio.timeout(READY_TIMEOUT_S):
            await from_kubelet(lambda: translator.ready or translator.done)
    except TimeoutError:
        translator.handle_kubelet_disconnect(
            orjson.dumps(InternalError("the kubelet did not accept the streams of the command in time").status())
        )
        write()
        return
    await run_until_first(from_client(), from_kubelet(lambda: translator.done))


async def _forward_messages(websocket: WebSocketServer, client: Connection, kubelet: Stream) -> None:
    reader, writer = kubelet

    async def flush() -> None:
        if data := websocket.take():
            client.writer.write(data)
            await client.writer.drain()

    async def to_kubelet(data: bytes) -> bool:
        events = websocket.receive(data)
        messages = [event.data for event in events if isinstance(event, Message)]
        writer.write(b"".join([*messages, websocket.take_unfinished()]))
        await flush()
        await writer.drain()
        return not any(isinstance(event, Closed) for event in events)

    async def from_client() -> None:
        is_open = await to_kubelet(client.initial) if client.initial else True
        while is_open and (data := await client.reader.read(CHUNK_BYTES)):
            is_open = await to_kubelet(data)

    async def from_kubelet() -> None:
        while data := await reader.read(CHUNK_BYTES):
            websocket.send(data)
            await flush()
        websocket.close()
        await flush()

    await run_until_first(from_client(), from_kubelet())


async def run_until_first(*works: Awaitable[None]) -> None:
    """Runs all tasks until the first one ends, then cancels the others."""
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        results = await asyncio.gather(*tasks, return_exceptions=True)
    for result in results:
        if isinstance(result, ConnectionError):
            log.debug("stream ended: %s", result)
        elif isinstance(result, Exception):
            raise result


async def _copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    while data := await source.read(CHUNK_BYTES):
        sink.write(data)
        await sink.drain()


@asynccontextmanager
async def _connect(endpoint: Endpoint) -> AsyncIterator[Stream]:
    reader, writer = await dial(endpoint)
    try:
        yield reader, writer
    finally:
        writer.close()
        with contextlib.suppress(OSError, asyncio.IncompleteReadError):  # the other side has closed it
            await writer.wait_closed()


@asynccontextmanager
async def report_errors(client: Connection) -> AsyncIterator[None]:
    """Sends an ApiError of the block to the client as an HTTP response. It must occur before any other response."""
    try:
        yield
    except ApiError as error:
        error.__traceback__ = None  # with Python 3.13, it forms a cycle with the frame of `asynccontextmanager`
        body = orjson.dumps(error.status())
        head = (
            f"HTTP/1.1 {error.http_code} {error.status_reason or 'Error'}\r\nContent-Type:"
            f" application/json\r\nContent-Length: {len(body)}\r\n"
        )
        client.writer.write(head.encode() + b"Connection: close\r\n\r\n" + body)
        await client.writer.drain()


async def _switch_protocol(kubelet: Stream, head: bytes) -> bytes:
    """Sends the request. Returns the kubelet's response 101, or raises ApiError with its error message."""
    reader, writer = kubelet
    writer.write(head)
    try:
        async with asyncio.timeout(READY_TIMEOUT_S):
            response = await reader.readuntil(b"\r\n\r\n")
            status_line, *lines = response.decode("latin-1").split("\r\n")
            status = int(status_line.split(" ", 2)[1])
            if status == 101:
                return response
            headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
            length = min(int(headers.get("content-length") or 0), ERROR_BYTES_MAX)
            text = (await reader.readexactly(length)).decode(errors="replace").strip()
    except (OSError, EOFError, TimeoutError, ValueError, IndexError, asyncio.LimitOverrunError) as error:
        raise InternalError(f"unable to upgrade connection: the response of the kubelet is invalid: {error}") from error
    raise InternalError(f"unable to upgrade connection: {text or status_line}", code=status if status >= 400 else None)


def _build_spdy_headers(protocol: str) -> Mapping[str, str]:
    return {"connection": "Upgrade", "upgrade": "SPDY/3.1", _PROTOCOL_HEADER: protocol, "content-length": "0"}


def _build_head(
    method: str, target: str, endpoint: Endpoint, headers: Mapping[str, str], more: Sequence[tuple[str, str]] = ()
) -> bytes:
    """Builds the head of a request. The names in `more` can be repeated."""
    host = [] if any(name == "Host" for name, _ in more) else [f"Host: {endpoint.authority}"]
    lines = [f"{method} {target} HTTP/1.1", *host, *(f"{name}: {value}" for name, value in more)]
    for name, value in headers.items():
        # Runtimes expect one line for each protocol.
        lines += [f"{name}: {part.strip()}" for part in (value.split(",") if name == _PROTOCOL_HEADER else [value])]
    return ("\r\n".join(lines) + "\r\n\r\n").encode()
