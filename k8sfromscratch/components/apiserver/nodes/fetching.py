"""Sends HTTP requests to kubelets, extension apiservers and pods, and forwards their responses.

Each request uses its own connection, because such requests are rare.
"""

import socket
import ssl
from collections.abc import AsyncIterator, Mapping
from functools import partial
from typing import Any

import aiohttp
from yarl import URL

from k8sfromscratch.api.errors import InternalError, ServiceUnavailable
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.component_base.http.sockets import create_tenant_socket, watch_peer
from k8sfromscratch.components.apiserver.nodes.kubelet import (
    CONNECT_TIMEOUT_S,
    CONNECTION_HEADERS,
    ERROR_BYTES_MAX,
    Endpoint,
    build_error,
)


async def fetch(
    endpoint: Endpoint,
    method: str,
    target: str,
    *,
    headers: Mapping[str, str] | None = None,
    body: bytes = b"",
    is_tenants: bool = False,
) -> "Fetched":
    """Sends an HTTP request and returns the response before its body is read.

    `target` is the encoded path and query. `is_tenants` is true if a tenant can control the server. Raises InternalError.
    """
    create_socket = partial(_create_socket, is_tenants=is_tenants)
    session = aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(force_close=True, socket_factory=create_socket),
        timeout=aiohttp.ClientTimeout(total=None, connect=CONNECT_TIMEOUT_S),
        auto_decompress=False,
        skip_auto_headers=("Accept", "Accept-Encoding", "Content-Type", "User-Agent"),
    )
    try:
        url, name = URL(endpoint.url + target, encoded=True), endpoint.server_name or None
        if endpoint.through:
            url = url.with_host(endpoint.through[0]).with_port(endpoint.through[1])
            headers = {"Host": endpoint.authority, **(headers or {})}

        async def send(context: ssl.SSLContext | None) -> aiohttp.ClientResponse:
            return await session.request(
                method,
                url,
                headers=headers,
                data=body or None,
                allow_redirects=False,
                ssl=context or False,
                server_hostname=name,
            )

        answer = await endpoint.connect(send)
    except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
        await session.close()
        raise build_error(endpoint, error) from error
    except BaseException:
        await session.close()
        raise
    return Fetched(session, answer)


async def fetch_proxied(
    endpoint: Endpoint, method: str, target: str, headers: Mapping[str, str], body: bytes, *, is_tenants: bool = False
) -> "Fetched":
    """Calls `fetch` for a proxy. Raises ServiceUnavailable if the server does not respond, so that clients retry."""
    try:
        return await fetch(endpoint, method, target, headers=headers, body=body, is_tenants=is_tenants)
    except InternalError as error:
        raise ServiceUnavailable(f"error trying to reach service: {error.message}") from error


class Fetched:
    """A response whose body is still being received.

    The owner must read the whole body or call `aclose`. The result of `response` does this when the HTTP server sends it.
    """

    def __init__(self, session: aiohttp.ClientSession, answer: aiohttp.ClientResponse) -> None:
        self._session, self._answer = session, answer
        self._is_ending = False

    @property
    def status(self) -> int:
        return self._answer.status

    async def text(self) -> str:
        """Reads at most ERROR_BYTES_MAX bytes of an error message, and closes the connection."""
        body = b""
        try:
            while len(body) < ERROR_BYTES_MAX and (chunk := await self._answer.content.readany()):
                body += chunk
        except aiohttp.ClientError:
            body += b" (the connection was lost)"
        finally:
            await self.aclose()
        return body[:ERROR_BYTES_MAX].decode(errors="replace")

    def response(self) -> Response:
        """Returns the response for the client, without headers of the connection. The HTTP server adds its own Date."""
        headers: dict[str, str] = {}
        repeated: list[tuple[str, str]] = []
        for name, value in self._answer.headers.items():
            if name.lower() in CONNECTION_HEADERS | {"content-type", "date"}:
                continue
            if name in headers:
                repeated.append((name, value))
            else:
                headers[name] = value
        return Response(self.status, self, self._answer.headers.get("Content-Type", ""), headers, repeated, self._end)

    def _end(self) -> None:
        """Closes the connection to the backend. The client's response then ends without an error."""
        self._is_ending = True
        self._answer.close()

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        try:
            chunk = await self._answer.content.readany()
        except aiohttp.ClientError as error:
            await self.aclose()
            if self._is_ending:
                raise StopAsyncIteration from error
            raise ConnectionResetError(f"the backend closed the connection: {error}") from error
        if not chunk:
            await self.aclose()
            raise StopAsyncIteration
        return chunk

    async def aclose(self) -> None:
        self._answer.close()
        await self._session.close()


def _create_socket(address: tuple[Any, ...], *, is_tenants: bool) -> socket.socket:
    """Creates a socket for aiohttp. `address` is a result of getaddrinfo."""
    sock = create_tenant_socket(address) if is_tenants else socket.socket(*address[:3])
    watch_peer(sock, stall_max_s=0)
    return sock
