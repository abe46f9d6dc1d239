"""etcd's JSON gateway: serves the gRPC API below /v3/ to clients that have only HTTP/1.1, such as etcd3gw and Patroni.

    HTTP request ─► decisions.json_gateway ─► gRPC client ─► `ClientConnection` in memory ─► method

Each request is an ordinary gRPC call, with the same checks, limits and metrics. Only a token identifies its user: a
client certificate allows the connection, but its common name has no effect.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from typing import Any

from k8sfromscratch.component_base.http.connection import HttpConnection
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.etcd.connection import ClientConnection
from k8sfromscratch.components.etcd.decisions import json_gateway
from k8sfromscratch.components.etcd.decisions.json_gateway import InvalidJson, Route, encode_error
from k8sfromscratch.components.etcd.pages import TEXT
from k8sfromscratch.core.protocols.rpc import grpc

_METADATA = {"authorization": "authorization", "grpc-metadata-token": "token", "grpc-metadata-hasleader": "hasleader"}
"""The headers that become metadata of the call."""


class Gateway:
    """`connect` returns a new gRPC connection of the server. `pages` answers all other paths."""

    def __init__(self, connect: Callable[[], ClientConnection], pages: Handler, message_max_bytes: int) -> None:
        self._connect, self._pages = connect, pages
        self._shared = Shared(self._handle, 2 * message_max_bytes)  # base64 needs a third more

    def accept(self) -> asyncio.Protocol:
        """Returns the protocol for a connection whose first request is for the gateway."""
        return HttpConnection(self._shared)

    def close(self) -> None:
        for connection in list(self._shared.open):
            connection.abort()

    async def _handle(self, request: Request) -> Response | Upgrade:
        route = json_gateway.ROUTES.get(request.path)
        if route is None:
            return await self._pages(request)
        if request.method != "POST":
            return Response(405, b"Method Not Allowed\n", TEXT)
        body = await request.read_body()
        try:
            messages = await run_sized(len(body), json_gateway.decode_requests, route, body)
        except InvalidJson as error:
            return Response(*encode_error(grpc.INVALID_ARGUMENT, str(error)))
        metadata = [(key, request.headers[name]) for name, key in _METADATA.items() if name in request.headers]
        call = _LocalCall(self._connect(), route, metadata)
        try:
            call.send(messages)
            first = await call.read()
        except BaseException:
            call.close()
            raise
        if route.is_stream and first is not None:
            return Response(200, _Lines(call, first))
        call.close()
        if first is None and call.end.code != grpc.OK:
            return Response(*encode_error(call.end.code, call.end.text, is_stream=route.is_stream))
        return Response(200, first or b"")


class _LocalCall(asyncio.Transport):
    """One gRPC call, and the transport of its connection. If nobody reads, HTTP/2's flow control stops the server."""

    def __init__(self, server: ClientConnection, route: Route, metadata: list[tuple[str, str]]) -> None:
        super().__init__()
        self._server: ClientConnection | None = server
        self.route, self._client = route, grpc.GrpcClient("gateway", secure=False)
        self._stream = self._client.call(route.method, metadata)
        self._unread, self._messages = deque[bytes](), deque[bytes]()
        self._changed = asyncio.Event()
        self._has_ended = False
        self.end = grpc.Finished(self._stream, grpc.UNAVAILABLE, "etcdserver: server stopped")
        server.connection_made(self)

    def send(self, messages: list[bytes]) -> None:
        for message in messages:
            self._client.send(self._stream, message)
        self._client.half_close(self._stream)

    async def read(self) -> bytes | None:
        """Returns the JSON of the next message. Returns None after the last one; `end` then has the result."""
        while not self._messages:
            if self._server is not None and self._client.http.has_output:
                self._server.data_received(self._client.http.take_output())
            if self._has_ended or (self._server is None and not self._unread):
                return None
            if not self._unread:
                self._changed.clear()
                await self._changed.wait()
                continue
            for event in self._client.receive(self._unread.popleft()):
                if isinstance(event, grpc.Message):
                    self._messages.append(event.data)
                elif isinstance(event, grpc.Finished):
                    self.end, self._has_ended = event, True
        message = self._messages.popleft()
        return await run_sized(len(message), json_gateway.encode_response, self.route, message)

    # -- calls of the server's connection

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self._unread.append(bytes(data))
        self._changed.set()

    def get_write_buffer_size(self) -> int:
        return 0  # the window of the stream limits it

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return default

    def abort(self) -> None:
        self.close()

    def close(self) -> None:
        server, self._server = self._server, None
        self._changed.set()
        if server is not None:
            server.connection_lost(None)


class _Lines:
    """The body of a stream. Unlike a generator, it also ends the call if it is closed before its first line."""

    def __init__(self, call: _LocalCall, first: bytes) -> None:
        self._call, self._first, self._has_ended = call, first, False

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        line, self._first = self._first or await self._call.read(), b""
        if line is not None:
            return line
        if self._has_ended or self._call.end.code == grpc.OK:
            raise StopAsyncIteration
        self._has_ended = True
        return encode_error(self._call.end.code, self._call.end.text, is_stream=True)[1]

    async def aclose(self) -> None:
        self._call.close()
