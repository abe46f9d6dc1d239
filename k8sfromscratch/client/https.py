"""Transport over HTTP or HTTPS with aiohttp. Each client has a connection pool and authenticates with a TLS certificate
or a bearer token.

Token and certificate files are reloaded regularly, because both are renewed while the process runs. A credential plugin
runs before the first request, and again if its credentials have expired.

A process opens a connection for each watch when it starts. On a slow master, so many handshakes at once all exceed their
time limit and are repeated, until the leaders lose their leases. Therefore only a few run at a time, and requests for
leases have a pool of their own.

aiohttp's own total timeout is not used. If it expires at the same time as the caller's deadline, aiohttp suppresses the
caller's cancellation and the deadline has no effect. `asyncio.timeout` handles this case correctly.
"""

import asyncio
import logging
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from http import HTTPStatus
from pathlib import Path
from typing import Any

import aiohttp
from aiohttp.abc import AbstractStreamWriter
from multidict import CIMultiDict
from yarl import URL

from k8sfromscratch.client.credential_plugin import CredentialPlugin, CredentialPluginError, IssuedCredentials
from k8sfromscratch.client.transport import NotConnected, Query, Reply, StreamReply, TransportError, send_check
from k8sfromscratch.component_base.http.sockets import watch_peer
from k8sfromscratch.component_base.tls.contexts import ReloadingContext, TlsError

log = logging.getLogger(__name__)

IDLE_S = 60.0
"""An unused connection stays open for this time. Our servers close it after 75 s, and upstream's apiserver after 90 s."""
CONNECT_S = 10.0
HANDSHAKES_MAX = 4
"""Connections that a pool opens at the same time. `CONNECT_S` starts when it is a connection's turn."""
_LEASES_PATH = "/apis/coordination.k8s.io/"
_TIMEOUT = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_S)
UNTAKEN_S = 30.0
"""A server that acknowledges no data for this time counts as dead."""
REREAD_S = 60.0
"""Interval for reloading tokens and certificates from their files. client-go uses the same value."""


class Refused(TransportError):
    """The server has answered a WebSocket's handshake with the HTTP status `status`."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class _PacedConnector(aiohttp.TCPConnector):
    """A request that waits for its turn can often use a connection that has become free meanwhile."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._turns = asyncio.Semaphore(HANDSHAKES_MAX)

    async def connect(self, *arguments: Any, **keywords: Any) -> aiohttp.connector.Connection:
        async with self._turns:
            return await super().connect(*arguments, **keywords)


class _CheckedBody(aiohttp.BytesPayload):
    """A body that calls `check` before it is written. aiohttp sends the headers together with it."""

    def __init__(self, body: bytes, check: Callable[[], None]) -> None:
        super().__init__(body)
        self._check = check

    async def write_with_length(self, writer: AbstractStreamWriter, content_length: int | None) -> None:
        self._check()
        await super().write_with_length(writer, content_length)


class HttpsTransport:
    """Sends requests to the server at a URL such as `https://10.0.0.1:6443`. The first request opens the connection.

    If `tls` is a `ReloadingContext`, requests use new connections after its files have changed. `plugin` returns
    credentials; its function creates the TLS
    context with them. `tls_server_name` replaces the URL's host in the check of the server's certificate.
    """

    def __init__(
        self,
        server: str,
        *,
        tls: ssl.SSLContext | None = None,
        token: str = "",
        token_file: str = "",
        plugin: tuple[CredentialPlugin, Callable[[IssuedCredentials], ssl.SSLContext | None]] | None = None,
        proxy_url: str = "",
        tls_server_name: str = "",
    ) -> None:
        self._server = server.rstrip("/")
        self._tls, self._token, self._token_file = tls, token, token_file
        self._loaded = tls.load_current() if isinstance(tls, ReloadingContext) else None
        self._plugin = plugin
        self._issued: IssuedCredentials | None = None
        self._proxy_url, self._tls_server_name = proxy_url or None, tls_server_name or None
        self._read_at = float("-inf")
        self._sessions: dict[bool, aiohttp.ClientSession] = {}
        """By whether they serve leases."""
        self._retired: list[aiohttp.ClientSession] = []
        """Sessions with earlier client certificates. They stay open until their requests and watches end."""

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
        authorized = await self._authorize(headers)
        check = send_check.get()
        data = (body or None) if check is None else _CheckedBody(body, check)
        try:
            async with (
                asyncio.timeout(timeout_s),
                self._open(is_for_leases=path.startswith(_LEASES_PATH)).request(
                    method,
                    self._url(path, query),
                    headers=authorized,
                    data=data,
                    allow_redirects=False,
                    server_hostname=self._tls_server_name,
                ) as response,
            ):
                self._note_status(response.status)
                return Reply(response.status, _lower(response.headers), await response.read())
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise _failure(f"{method} {self._server}{path}", error) from error

    async def open_websocket(
        self, path: str, *, headers: Mapping[str, str] | None = None, protocols: Sequence[str] = ()
    ) -> aiohttp.ClientWebSocketResponse:
        """Opens a WebSocket for an encoded path with its query. The caller closes it.

        Raises Refused if the server answers with an error, and TransportError if it cannot be reached.
        """
        authorized = await self._authorize(headers)
        try:
            return await self._open().ws_connect(
                self._url(path, ()),
                headers=authorized,
                protocols=protocols,
                max_msg_size=0,
                server_hostname=self._tls_server_name,
            )
        except aiohttp.WSServerHandshakeError as error:
            self._note_status(error.status)
            raise Refused(error.status, f"GET {self._server}{path}: {error.message}") from error
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise _failure(f"GET {self._server}{path}", error) from error

    async def close(self) -> None:
        self._retire_sessions()
        while self._retired:
            await self._retired.pop().close()

    @asynccontextmanager
    async def stream(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> AsyncIterator[StreamReply]:
        where = f"{method} {self._server}{path}"
        authorized = await self._authorize(headers)
        try:
            response = await self._open().request(
                method,
                self._url(path, query),
                headers=authorized,
                data=body or None,
                allow_redirects=False,
                server_hostname=self._tls_server_name,
            )
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise _failure(where, error) from error
        self._note_status(response.status)
        try:
            yield StreamReply(response.status, _lower(response.headers), _chunks(response, where))
        finally:
            response.close()

    def _open(self, *, is_for_leases: bool = False) -> aiohttp.ClientSession:
        if is_for_leases not in self._sessions:
            connector = _PacedConnector(
                limit=0,  # each watch keeps a connection, so with a limit they could block all requests
                keepalive_timeout=IDLE_S,
                ssl=self._tls if self._tls is not None else True,
                ttl_dns_cache=30,
                socket_factory=_socket,
            )
            self._sessions[is_for_leases] = aiohttp.ClientSession(
                connector=connector,
                timeout=_TIMEOUT,
                cookie_jar=aiohttp.DummyCookieJar(),
                read_bufsize=2**18,
                proxy=self._proxy_url,
            )
        return self._sessions[is_for_leases]

    def _retire_sessions(self) -> None:
        self._retired += self._sessions.values()
        self._sessions.clear()

    def _url(self, path: str, query: Query) -> URL:
        return (
            URL(self._server + path, encoded=True).extend_query(list(query))
            if query
            else URL(self._server + path, encoded=True)
        )

    async def _authorize(self, headers: Mapping[str, str] | None) -> CIMultiDict[str]:
        """Returns the headers with the present credentials. Raises TransportError if it cannot get them."""
        if self._plugin is not None:
            await self._run_plugin(*self._plugin)
        now = asyncio.get_running_loop().time()
        if now - self._read_at > REREAD_S:
            self._reread()
            self._read_at = now
        sent = CIMultiDict(headers or {})
        if self._token:
            sent["Authorization"] = f"Bearer {self._token}"
        return sent

    async def _run_plugin(
        self, plugin: CredentialPlugin, create_tls: Callable[[IssuedCredentials], ssl.SSLContext | None]
    ) -> None:
        issued, previous = await plugin.get(), self._issued
        if issued is previous:
            return
        if issued.cert_data != (previous.cert_data if previous else b""):
            try:
                self._tls = create_tls(issued)
            except TlsError as error:
                plugin.discard(issued)
                raise CredentialPluginError(f"the certificate of the credential plugin is invalid: {error}") from error
            self._retire_sessions()
        self._issued, self._token = issued, issued.token

    def _note_status(self, status: int) -> None:
        """Renews the credentials before the next request if the server has rejected them."""
        if status == HTTPStatus.UNAUTHORIZED:
            self._read_at = float("-inf")
            if self._plugin is not None and self._issued is not None:
                self._plugin[0].discard(self._issued)

    def _reread(self) -> None:
        """Reloads the token and the certificate. If a file cannot be read, the previous value is kept: the server
        rejects it when it has expired.
        """
        if self._token_file:
            try:
                self._token = Path(self._token_file).read_text().strip()
            except OSError as error:
                if not self._token:
                    raise TransportError(
                        f"the token file {self._token_file} cannot be read: {error.strerror}"
                    ) from error
                log.warning("keeping the previous token: %s: %s", self._token_file, error.strerror)
        if isinstance(self._tls, ReloadingContext) and (loaded := self._tls.load_current()) is not self._loaded:
            self._loaded = loaded
            # The server refuses requests on a connection whose certificate has expired.
            self._retire_sessions()


def _socket(address: Any) -> socket.socket:
    """Creates a socket that detects a dead server. Otherwise a watch, which only receives, would wait forever."""
    family, kind, protocol, _, _ = address
    sock = socket.socket(family, kind, protocol)
    watch_peer(sock, stall_max_s=UNTAKEN_S)
    return sock


def _failure(what: str, error: BaseException) -> TransportError:
    refused = isinstance(error, aiohttp.ClientConnectorError) and not isinstance(error, aiohttp.ClientSSLError)
    return (NotConnected if refused else TransportError)(f"{what}: {_text(error)}")


async def _chunks(response: aiohttp.ClientResponse, where: str) -> AsyncIterator[bytes]:
    try:
        async for chunk in response.content.iter_any():
            yield chunk
    except (aiohttp.ClientError, OSError) as error:
        raise TransportError(f"{where}: the stream broke: {_text(error)}") from error


def _lower(headers: Any) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items()}


def _text(error: BaseException) -> str:
    return str(error) or type(error).__name__
