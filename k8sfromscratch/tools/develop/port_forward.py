"""One connection to a port of a pod, through the subresource `portforward`: SPDY in a WebSocket (KEP-4006)."""

import aiohttp

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.core.protocols.streams.spdy import Data, Replied, Reset, SpdyConnection, SpdyError

_PROTOCOL = "SPDY/3.1+portforward.k8s.io"


class PortForward:
    """`read` and `write` raise OSError. `core.protocols.streams.port_server` describes the streams."""

    def __init__(self, websocket: aiohttp.ClientWebSocketResponse) -> None:
        self._websocket = websocket
        self._spdy = SpdyConnection(client=True)
        self._accepted: set[int] = set()
        self._errors = self._data = 0
        self._unread = bytearray()
        self._has_ended = False

    @classmethod
    async def open(cls, transport: HttpsTransport, namespace: str, pod: str, port: int) -> "PortForward":
        """Raises TransportError or OSError. Only the first `read` shows whether a program listens on the port."""
        forward = cls(await transport.open_websocket(PODS.path(namespace, pod, "portforward"), protocols=[_PROTOCOL]))
        try:
            forward._errors = await forward._open_stream("error", port)
            forward._data = await forward._open_stream("data", port)
        except BaseException:
            await forward.close()
            raise
        return forward

    async def read(self) -> bytes:
        while not self._unread and not self._has_ended:
            await self._receive()
        data = bytes(self._unread)
        self._unread.clear()
        return data

    async def write(self, data: bytes) -> None:
        self._spdy.send(self._data, data)
        await self._flush()

    async def close(self) -> None:
        await self._websocket.close()

    async def _open_stream(self, kind: str, port: int) -> int:
        stream = self._spdy.open({"streamtype": kind, "port": str(port), "requestid": "0"})
        await self._flush()
        while stream not in self._accepted:
            await self._receive()
        return stream

    async def _receive(self) -> None:
        message = await self._websocket.receive()
        if message.type is not aiohttp.WSMsgType.BINARY:
            raise ConnectionResetError("the apiserver has closed the connection")
        try:
            events = self._spdy.receive(message.data)
        except SpdyError as error:
            raise ConnectionError(str(error)) from error
        for event in events:
            if isinstance(event, Replied):
                self._accepted.add(event.stream)
            elif isinstance(event, Reset):
                raise ConnectionResetError("the node has closed the connection")
            elif isinstance(event, Data) and event.stream != self._errors:
                self._unread += event.data
                self._has_ended = event.fin
            elif isinstance(event, Data) and event.data:
                raise ConnectionError(event.data.decode(errors="replace"))
        await self._flush()

    async def _flush(self) -> None:
        if data := self._spdy.take():
            await self._websocket.send_bytes(data)
