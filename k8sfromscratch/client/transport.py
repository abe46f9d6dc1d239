"""Interface between the client library and its transports: HTTPS, or a direct call in the same process."""

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from contextvars import ContextVar
from typing import Protocol

from k8sfromscratch.common.records import record

Query = Sequence[tuple[str, str]]

send_check: ContextVar[Callable[[], None] | None] = ContextVar("send_check", default=None)
"""A function that raises TransportError if the current task's request must not be sent any more.

A transport that waits before it sends, such as for a connection, calls it after its last wait.
"""


class TransportError(Exception):
    """The server could not be reached, or the connection broke, so the result of the request is unknown. The cause is
    chained.
    """


class NotConnected(TransportError):
    """No connection could be established, so the server has not received the request."""


@record
class Reply:
    status: int
    headers: Mapping[str, str]
    """Names in lower case."""
    body: bytes


@record
class StreamReply:
    status: int
    headers: Mapping[str, str]
    chunks: AsyncIterator[bytes]
    """The body in chunks of any size, as they arrive. Raises TransportError if the connection breaks."""


class Transport(Protocol):
    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Query = (),
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        timeout_s: float = 60.0,
    ) -> Reply: ...

    def stream(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> AbstractAsyncContextManager[StreamReply]:
        """Sends a request whose response is read while it arrives (watches, followed logs). There is no total
        timeout.
        """
        ...

    async def close(self) -> None: ...
