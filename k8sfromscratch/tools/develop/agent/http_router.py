"""Sends each HTTP/1 request of a connection to the server that a function chooses for it.

Requests of one connection may go to different servers, because a proxy such as an ingress controller sends those of many
users through it. Bodies pass in both directions at once, and a WebSocket stays with the server that has accepted it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import h11

from k8sfromscratch.tools.develop.agent.streams import Stream, running, splice

HEAD_BYTES_MAX = 1024 * 1024
"""Go's server has the same limit."""

Dial = Callable[[], Awaitable[Stream]]
"""Connects to a server or raises OSError. Requests with equal ones share a connection."""
Choose = Callable[[h11.Request], tuple[bytes, Sequence[Dial]]]
"""Returns the target that a request must have, and the servers to try in this order."""


class NotHttp(Exception):
    """The client has sent `received` instead of an HTTP/1 request. No server has got any of it."""

    def __init__(self, received: bytes) -> None:
        super().__init__("not an HTTP/1 request")
        self.received = received


class _Peer:
    def __init__(self, stream: Stream, role: type[h11.CLIENT | h11.SERVER]) -> None:
        self.stream = stream
        self.http = h11.Connection(role, HEAD_BYTES_MAX)


async def route_requests(stream: Stream, choose: Choose, received: bytes = b"") -> None:
    """Serves a client until its connection must end. Raises NotHttp, and OSError if a side breaks off a message."""
    client = _Peer(stream, h11.SERVER)
    servers: dict[Dial, _Peer] = {}
    if received:
        client.http.receive_data(received)
    try:
        while request := await _read_request(client):
            target, dials = choose(request)
            try:
                server = await _connect(servers, dials)
            except OSError as error:
                await stream.write(build_error(502, "Bad Gateway", f"cannot connect: {error}"))
                return
            await _exchange(client, server, request, target)
            if client.http.our_state is h11.SWITCHED_PROTOCOL:
                await stream.write(server.http.trailing_data[0])
                await splice(stream, server.stream, client.http.trailing_data[0])
            if not _start_next(server):
                server.stream.close()
            if not _start_next(client):
                return
    except h11.ProtocolError as error:
        raise ConnectionError(f"invalid HTTP: {error}") from error
    finally:
        for server in servers.values():
            server.stream.close(is_broken=server.http.our_state is h11.SEND_BODY)


async def _read_request(client: _Peer) -> h11.Request | None:
    """Returns None at the end of the connection."""
    received = client.http.trailing_data[0]
    try:
        while (event := client.http.next_event()) is h11.NEED_DATA:
            data = await client.stream.read()
            received += data
            client.http.receive_data(data)
    except h11.RemoteProtocolError:
        raise NotHttp(received) from None
    if not isinstance(event, h11.Request):
        return None
    if not event.http_version.startswith(b"1."):
        raise NotHttp(received)
    return event


async def _connect(servers: dict[Dial, _Peer], dials: Sequence[Dial]) -> _Peer:
    first, *others = dials
    if server := servers.get(first):
        if not server.stream.has_ended():
            return server
        servers.pop(first).stream.close()
    try:
        servers[first] = _Peer(await first(), h11.CLIENT)
    except OSError:
        if not others:
            raise
        return await _connect(servers, others)
    return servers[first]


async def _exchange(client: _Peer, server: _Peer, request: h11.Request, target: bytes) -> None:
    """Passes the request and its response. A response may end before its request."""
    # h11 sends only HTTP/1.1, which requires this header.
    host = [] if any(name == b"host" for name, _ in request.headers) else [(b"Host", b"localhost")]
    if host or target != request.target or request.http_version != b"1.1":
        headers = [pair for pair in request.headers.raw_items() if pair[0].lower() != b"proxy-authorization"]
        request = h11.Request(method=request.method, target=target, headers=host + headers)
    head = server.http.send(request)
    if not any(name in (b"content-length", b"transfer-encoding") for name, _ in request.headers):
        await _pass_message(client, server, head)
        await _pass_message(server, client)
        return
    async with running(_pass_message(client, server, head), _pass_message(server, client)) as (upload, download):
        await asyncio.wait((upload, download), return_when=asyncio.FIRST_COMPLETED)
        # A server that stops reading may still send the reason.
        if upload.done() and not server.stream.has_ended():
            upload.result()
        await download
        if not upload.done():
            server.stream.close(is_broken=True)


async def _pass_message(source: _Peer, sink: _Peer, unsent: bytes = b"") -> None:
    while True:
        event = source.http.next_event()
        if event is h11.NEED_DATA:
            if unsent:
                await sink.stream.write(unsent)
            unsent = b""
            source.http.receive_data(await source.stream.read())
            continue
        if isinstance(event, h11.Response | h11.InformationalResponse) and event.http_version != b"1.1":
            event = type(event)(status_code=event.status_code, headers=event.headers, reason=event.reason)
        assert isinstance(event, h11.Event)
        unsent += sink.http.send(event) or b""
        if isinstance(event, h11.EndOfMessage) or source.http.their_state is h11.SWITCHED_PROTOCOL:
            if unsent:
                await sink.stream.write(unsent)
            return


def _start_next(peer: _Peer) -> bool:
    """Returns whether the connection can carry another request."""
    is_reusable = peer.http.our_state is h11.DONE and peer.http.their_state is h11.DONE
    if is_reusable:
        peer.http.start_next_cycle()
    return is_reusable


def build_error(status: int, reason: str, text: str) -> bytes:
    """Returns a response after which the connection must end."""
    body = f"kfs: {text}\n".encode()
    return f"HTTP/1.1 {status} {reason}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n".encode() + body
