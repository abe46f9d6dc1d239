"""Transport that calls a server's handler in the same process, without a network.

Bodies are passed as bytes, so that client and server share no objects. Errors, timeouts and broken streams look like
those of HTTP, so that components behave the same in both cases. If the client stops reading a stream, the server's side
is closed.
"""

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager
from urllib.parse import unquote

from k8sfromscratch.client.transport import Query, Reply, StreamReply, TransportError
from k8sfromscratch.component_base.http.answer import answer
from k8sfromscratch.component_base.http.messages import Handler, Request, Response

log = logging.getLogger(__name__)


class DirectTransport:
    """Calls a server's handler as the user `user`. The server uses this identity instead of credentials.

    If `user` is None, the server authenticates each request as if it came from the network: by `certificate`, a client
    certificate in DER format that the caller has verified, or by a token.
    """

    def __init__(
        self, handler: Handler, user: object | None, *, certificate: bytes | None = None, token: str = ""
    ) -> None:
        self._handler, self._user, self._certificate = handler, user, certificate
        self._headers = {"authorization": f"Bearer {token}"} if token else {}

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Query = (),
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        timeout_s: float = 60.0,
    ) -> Reply:
        try:
            async with asyncio.timeout(timeout_s):
                response = await self._answer(method, path, query, headers, body)
        except TimeoutError as error:
            raise TransportError(f"{method} {path}: no answer in {timeout_s} s") from error
        if not isinstance(response.body, bytes):
            raise TransportError(f"{method} {path} returns a stream: use stream()")
        return Reply(response.status, _headers(response), response.body)

    async def close(self) -> None:
        return None

    @asynccontextmanager
    async def stream(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> AsyncIterator[StreamReply]:
        response = await self._answer(method, path, query, headers, body)
        chunks = (
            _once(response.body) if isinstance(response.body, bytes) else _unbroken(response.body, f"{method} {path}")
        )
        try:
            yield StreamReply(response.status, _headers(response), chunks)
        finally:
            await chunks.aclose()

    async def _answer(
        self, method: str, path: str, query: Query, headers: Mapping[str, str] | None, body: bytes
    ) -> Response:
        arguments: dict[str, list[str]] = {}
        for name, value in query:
            arguments.setdefault(name, []).append(value)
        lower = {**self._headers, **{name.lower(): value for name, value in (headers or {}).items()}}
        request = Request(
            method,
            unquote(path),
            arguments,
            lower,
            body,
            remote="in-process",
            raw_path=path,
            peer_certificate=self._certificate,
            direct_user=self._user,
        )
        response = await answer(self._handler, request)
        if not isinstance(response, Response):
            raise TransportError(
                f"{method} {path} needs a connection that can be upgraded, and an in-process call has none"
            )
        return response


def _headers(response: Response) -> dict[str, str]:
    return {"content-type": response.content_type, **{name.lower(): value for name, value in response.headers.items()}}


async def _once(body: bytes) -> AsyncGenerator[bytes, None]:
    yield body


async def _unbroken(chunks: AsyncIterator[bytes], what: str) -> AsyncGenerator[bytes, None]:
    """Yields the server's chunks. If the server fails, the client gets the same error as from a broken connection."""
    try:
        async for chunk in chunks:
            yield chunk
    except Exception as error:
        log.exception("%s failed while it was streamed", what)
        raise TransportError(f"{what}: the stream broke") from error
    finally:
        close = getattr(chunks, "aclose", None)
        if close is not None:
            await close()
