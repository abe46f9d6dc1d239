"""The streaming server: exec and attach over SPDY and WebSocket, port-forward over SPDY.

    kubelet: Exec, Attach, PortForward (CRI)  ──►  the URL http://127.0.0.1:PORT/TOKEN
    client ══► apiserver ══► kubelet ══► this URL, only once

`core.protocols.streams` implements the protocols.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from secrets import token_urlsafe
from typing import Any, Protocol

import orjson

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.component_base.http.messages import Connection, Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.core.protocols.streams.command_server import CommandServer
from k8sfromscratch.core.protocols.streams.port_server import PortServer
from k8sfromscratch.core.protocols.streams.remotecommand import (
    PROTOCOLS,
    RESIZE,
    SPDY_PROTOCOL,
    STDERR,
    STDOUT,
    RequestedStreams,
)
from k8sfromscratch.core.protocols.streams.spdy import SpdyError
from k8sfromscratch.core.protocols.streams.websocket_command_server import WebSocketCommandServer
from k8sfromscratch.core.protocols.streams.websocket_handshake import build_handshake_response, select_protocol
from k8sfromscratch.node_interfaces.cri.cri_messages import messages

log = logging.getLogger(__name__)

CHUNK_BYTES = 64 * 1024
OUTPUT_BYTES_MAX = 4 << 20
"""Maximum size of each stream of a command without a client, such as a probe. A message of CRI has at most 16 MB."""
PORT_PROTOCOL = "portforward.k8s.io"
UNUSED_S = 60.0
"""Time until an unused URL expires. Upstream's value."""

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Serve = Callable[[Connection], Awaitable[None]]
Dial = Callable[[str, int], Awaitable[Stream]]


class Session(Protocol):
    """A running command, or the main process of a container."""

    def output(self) -> AsyncIterator[tuple[int, bytes]]:
        """Yields the number of the stream (1 for stdout, 2 for stderr) and its data, until the end."""
        ...

    async def write(self, data: bytes, *, is_last: bool) -> None: ...

    async def resize(self, height: int, width: int) -> None:
        """Raises Rejected."""
        ...

    async def exit_code(self) -> int:
        """Returns the code after the end of the output."""
        ...

    def close(self) -> None: ...


class Commands(Protocol):
    """Methods raise Rejected."""

    async def execute(self, container_id: str, command: Sequence[str], wanted: RequestedStreams) -> Session: ...

    async def attach(self, container_id: str, wanted: RequestedStreams) -> Session: ...


async def collect_output(session: Session) -> tuple[bytes, bytes]:
    """Returns stdout and stderr of a command after its end. Drops what exceeds the limit, as containerd does."""
    output = {STDOUT: bytearray(), STDERR: bytearray()}
    async for stream, data in session.output():
        output[stream] += data[: OUTPUT_BYTES_MAX - len(output[stream])]
    return bytes(output[STDOUT]), bytes(output[STDERR])


class Streaming:
    """`dial` connects to a port in a sandbox."""

    def __init__(self, commands: Commands, dial: Dial) -> None:
        self._commands, self._dial = commands, dial
        self._offers: dict[str, Callable[[Request], Response | Upgrade]] = {}
        self._server: Server | None = None

    async def start(self) -> None:
        self._server = await serve(self._handle, host="127.0.0.1", port=0)

    async def close(self) -> None:
        if self._server is not None:
            await self._server.close(grace_s=0.5)

    async def Exec(self, request: Any) -> Any:
        wanted = _read_streams(request)

        async def start() -> Session:
            return await self._commands.execute(request.container_id, request.cmd, wanted)

        return messages.ExecResponse(url=self._offer_command(wanted, start))

    async def Attach(self, request: Any) -> Any:
        wanted = _read_streams(request)

        async def start() -> Session:
            return await self._commands.attach(request.container_id, wanted)

        return messages.AttachResponse(url=self._offer_command(wanted, start))

    async def PortForward(self, request: Any) -> Any:
        async def dial(port: int) -> Stream:
            return await self._dial(request.pod_sandbox_id, port)

        def upgrade(request: Request) -> Response | Upgrade:
            return _upgrade_spdy(request, PORT_PROTOCOL, lambda client: _serve_ports(client, dial))

        return messages.PortForwardResponse(url=self._offer(upgrade))

    def _offer_command(self, wanted: RequestedStreams, start: Callable[[], Awaitable[Session]]) -> str:
        def upgrade(request: Request) -> Response | Upgrade:
            if request.headers.get("upgrade", "").lower() == "websocket":
                return _upgrade_websocket(request, wanted, start)
            spdy = CommandServer(wanted)
            return _upgrade_spdy(request, SPDY_PROTOCOL, lambda client: _serve_command(client, spdy, start))

        return self._offer(upgrade)

    def _offer(self, upgrade: Callable[[Request], Response | Upgrade]) -> str:
        """Returns a URL for one request, which `upgrade` answers."""
        assert self._server is not None
        token = token_urlsafe()
        self._offers[token] = upgrade
        asyncio.get_running_loop().call_later(UNUSED_S, self._offers.pop, token, None)
        return f"http://127.0.0.1:{self._server.port}/{token}"

    async def _handle(self, request: Request) -> Response | Upgrade:
        upgrade = self._offers.pop(request.path.removeprefix("/"), None)
        if upgrade is None:
            return Response(404, b"the URL is unknown, has expired, or was used before\n", "text/plain")
        return upgrade(request)


def _upgrade_spdy(request: Request, protocol: str, serve: Serve) -> Response | Upgrade:
    if protocol not in request.headers.get("x-stream-protocol-version", ""):
        return _refuse(f"the only supported protocol over SPDY/3.1 is {protocol}")
    head = (
        "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
        f"X-Stream-Protocol-Version: {protocol}\r\n\r\n"
    )
    return _upgrade(head.encode(), serve)


def _upgrade_websocket(
    request: Request, wanted: RequestedStreams, start: Callable[[], Awaitable[Session]]
) -> Response | Upgrade:
    protocol = select_protocol(request.headers.get("sec-websocket-protocol", ""), PROTOCOLS)
    if protocol is None:
        return _refuse(f"the supported protocols over WebSocket are {', '.join(filter(None, PROTOCOLS))}")
    head = build_handshake_response(request.headers.get("sec-websocket-key", ""), protocol)
    return _upgrade(head, lambda client: _serve_command(client, WebSocketCommandServer(wanted, protocol), start))


def _refuse(reason: str) -> Response:
    return Response(403, f"unable to upgrade: {reason}\n".encode(), "text/plain")


def _upgrade(head: bytes, serve: Serve) -> Upgrade:
    async def run(client: Connection) -> None:
        client.writer.write(head)
        try:
            await serve(client)
        except* (SpdyError, ConnectionError) as errors:
            log.debug("the stream ended: %s", errors.exceptions[0])

    return Upgrade(run)


def _read_streams(request: Any) -> RequestedStreams:
    return RequestedStreams(stdin=request.stdin, stdout=request.stdout, stderr=request.stderr, tty=request.tty)


async def _serve_command(
    client: Connection, server: CommandServer | WebSocketCommandServer, start: Callable[[], Awaitable[Session]]
) -> None:
    """Starts the command after the client has opened its streams. Ends when the command or the client ends."""
    is_ready = asyncio.Event()
    started: asyncio.Future[Session] = asyncio.get_running_loop().create_future()

    if server.is_ready:  # a client with WebSocket opens all streams at once
        is_ready.set()

    async def receive() -> None:
        client.writer.write(server.take())
        data = client.initial or await client.reader.read(CHUNK_BYTES)
        while data:
            inputs = server.receive(data)
            client.writer.write(server.take())
            if server.is_ready:
                is_ready.set()
            for channel, piece, is_last in inputs:
                await _forward(await started, channel, piece, is_last=is_last)
            data = await client.reader.read(CHUNK_BYTES)

    async def send() -> None:
        await is_ready.wait()
        try:
            session = await start()
        except Rejected as error:
            server.fail(f"error executing command in container: {error}")
        else:
            started.set_result(session)
            try:
                async for channel, data in session.output():
                    server.write(channel, data)
                    client.writer.write(server.take())
                    await client.writer.drain()
                server.finish(await session.exit_code())
            finally:
                session.close()
        client.writer.write(server.take())

    await run_until_first(receive(), send())


async def _forward(session: Session, channel: int, data: bytes, *, is_last: bool) -> None:
    """Sends input to the command. It may have ended or closed its input, which is not an error."""
    try:
        if channel != RESIZE:
            await session.write(data, is_last=is_last)
        elif data:
            size = orjson.loads(data)
            await session.resize(size["Height"], size["Width"])
    except Rejected as error:
        log.debug("the size of the terminal was not changed: %s", error)


async def _serve_ports(client: Connection, dial: Callable[[int], Awaitable[Stream]]) -> None:
    """Connects each pair of streams to its port, until the client ends."""
    server = PortServer()
    writers: dict[int, asyncio.StreamWriter] = {}

    async def send(stream: int, reader: asyncio.StreamReader) -> None:
        try:
            while data := await reader.read(CHUNK_BYTES):
                server.write(stream, data)
                client.writer.write(server.take())
                await client.writer.drain()
        except ConnectionError as error:
            server.fail(stream, f"an error occurred forwarding the connection: {error}")
        server.finish(stream)
        client.writer.write(server.take())

    try:
        async with asyncio.TaskGroup() as tasks:
            copies = []
            data = client.initial or await client.reader.read(CHUNK_BYTES)
            while data:
                for event in server.receive(data):
                    if event.port:
                        try:
                            reader, writers[event.stream] = await dial(event.port)
                            copies.append(tasks.create_task(send(event.stream, reader)))
                        except (OSError, Rejected) as error:
                            server.fail(event.stream, f"an error occurred forwarding the port {event.port}: {error}")
                            server.finish(event.stream)
                    elif event.stream in writers:
                        await write_stream(writers[event.stream], event.data, is_last=event.is_last)
                client.writer.write(server.take())
                data = await client.reader.read(CHUNK_BYTES)
            for copy in copies:
                copy.cancel()
    finally:
        for writer in writers.values():
            writer.close()


async def write_stream(writer: asyncio.StreamWriter, data: bytes, *, is_last: bool) -> None:
    """Sends data to a command or a port. Drops it if the other side has closed the connection."""
    if writer.is_closing():
        return
    try:
        writer.write(data)
        await writer.drain()
        if is_last:
            writer.write_eof()
    except (OSError, RuntimeError) as error:
        log.debug("the container has closed the connection: %s", error)
