"""Request and response types that are independent of the transport.

A server component is a `Handler`: `async (Request) -> Response`. `component_base.http.server` serves it with HTTP and TLS.
`client.transport.DirectTransport` calls it in the same process. Protocol upgrades (exec, attach, port-forward) need a
socket: the handler returns an `Upgrade`, which only `component_base.http.server` can run.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import field
from typing import Any

import orjson

from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.http.budget import Account


@mutable_record
class Request:
    """An HTTP request. `path` is absolute and percent-decoded; `raw_path` is the original target including the query.
    `query` contains all values of a repeated parameter in order. Header names are in lower case. The repr contains
    neither headers nor body, because logs must not contain credentials.
    """

    method: str
    path: str
    query: Mapping[str, list[str]] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    body: bytes = field(default=b"", repr=False)
    remote: str = ""
    raw_path: str = ""
    peer_certificate: bytes | None = None
    """The client's TLS certificate in DER format, verified against the server's client CA. None if the client sent
    none.
    """
    direct_user: object | None = None
    """The calling user (the apiserver's `UserInfo`) if the request comes from the same process. The creator of the
    transport sets it; a request from the network never has it.
    """
    record: Any = field(default=None, repr=False)
    """The server's record of the request while it answers: the audit event, if requests are audited."""
    repeated: Mapping[str, Sequence[str]] = field(default_factory=dict, repr=False)
    """The separate values of each repeated header, in order. `headers` contains them joined with commas."""

    answer_headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Headers that the server adds to the answer, also to an error."""
    account: Account | None = field(default=None, repr=False)
    """The connection's part of the server's budget of bytes. None for a request from the same process."""
    receive_body: "Callable[[Request], Awaitable[None]] | None" = field(default=None, repr=False)
    """Set while a large body is unread. `body` is then empty."""

    async def read_body(self) -> bytes:
        """Receives and returns `body`. Call it after the client is authorized, before any use of `body`.

        Raises ApiError if the body is too large, malformed or late, or if the budget has no room for it.
        """
        if self.receive_body is not None:
            await self.receive_body(self)
        return self.body

    def require_room(self, size_bytes: int) -> None:
        """Reserves bytes for the response. Raises NoRoom, so call it only while the request has had no effect."""
        if self.account is not None:
            self.account.require(size_bytes)

    def extend_room(self, size_bytes: int) -> bool:
        """Adds bytes to the reservation of an unfinished response. Returns false if there is no room."""
        return self.account is None or self.account.extend(size_bytes)

    @property
    def is_websocket(self) -> bool:
        """Whether the client wants to continue with a WebSocket."""
        return "websocket" in self.headers.get("upgrade", "").lower()

    def arg(self, name: str, default: str = "") -> str:
        """Returns the first value of a query parameter. Servers in Go, to which we forward requests, use the same one."""
        values = self.query.get(name)
        return values[0] if values else default

    def header_values(self, name: str) -> Sequence[str]:
        """Returns the values of a header as the client sent them. Use it for headers whose values may contain commas."""
        if name in self.repeated:
            return self.repeated[name]
        return (self.headers[name],) if name in self.headers else ()


@mutable_record
class Response:
    """An HTTP response. `body` is bytes or an iterator of chunks (watches, followed logs). The server sends each chunk
    immediately and closes the iterator (`aclose`) if the client disconnects.
    """

    status: int = 200
    body: bytes | AsyncIterator[bytes] = b""
    content_type: str = "application/json"
    headers: dict[str, str] = field(default_factory=dict)
    repeated: Sequence[tuple[str, str]] = ()
    """Further lines of headers that come more than once, such as Set-Cookie."""
    end: Callable[[], None] | None = None
    """Lets the iterator of an endless stream finish normally, after the chunks that are due."""
    is_bulk: bool = False
    """Whether the chunks are the pieces of one large body. The server can then delay a chunk until it has the next."""


def json_response(content: object) -> Response:
    return Response(200, orjson.dumps(content))


@mutable_record
class Connection:
    """The byte stream of an upgraded connection. `initial` contains the bytes that the client sent after the request's
    head.
    """

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    note_unfinished: Callable[[int], None]
    """Reports the size of a message whose rest the client has not sent yet. The budget may then close the connection."""
    initial: bytes = b""


@mutable_record
class Upgrade:
    """Response that hands the connection over to `run`. The server sends nothing before. `run` sends the 101 or an
    error, and owns the stream until it returns.
    """

    run: Callable[[Connection], Awaitable[None]]


Handler = Callable[[Request], Awaitable[Response | Upgrade]]
