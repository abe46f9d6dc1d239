"""HTTP server for one Handler: listens, reloads its certificate, and closes its connections when it stops.

`connection` and `http2_connection` parse requests and write responses.
"""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable
from functools import partial

from k8sfromscratch.component_base.http.connection import HttpConnection
from k8sfromscratch.component_base.http.listening import Listener, create_server
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.http.shared import Shared
from k8sfromscratch.component_base.tls.contexts import (
    RELOAD_EVERY_S,
    CertificateReload,
    TlsError,
    TlsFiles,
    server_context,
)
from k8sfromscratch.component_base.tls.protocol import TlsProtocol

log = logging.getLogger(__name__)

BODY_MAX_BYTES = 3 * 1024 * 1024
"""Upstream's limit for a request's body."""
HTTP2_STREAMS_MAX = 100
"""Upstream's limit for the concurrent requests of a connection. Clients in Go open another connection for more."""
FLUSH_S = 1.0
"""Time for clients to read the last responses when the server stops."""


class Server:
    """A listening server. `serve` creates it."""

    def __init__(self, shared: Shared, listener: Listener, renewing: asyncio.Task[None] | None) -> None:
        self._shared, self._listener, self._renewing = shared, listener, renewing
        self.port = int(listener.sockets[0].getsockname()[1])

    @property
    def descriptor(self) -> int:
        """The file descriptor of the listening socket."""
        return self._listener.sockets[0].fileno()

    @property
    def connections(self) -> int:
        """Number of open connections."""
        return len(self._shared.open)

    async def close(self, grace_s: float = 5.0) -> None:
        """Accepts no more connections, waits up to `grace_s` for running requests, and then aborts the remaining
        connections.
        """
        self._listener.close()
        if self._renewing is not None:
            self._renewing.cancel()
            await asyncio.wait([self._renewing])
        await self._listener.wait_closed()
        shared = self._shared
        shared.draining = True
        for connection in list(shared.open):
            connection.close_idle()
        if busy := self._tasks(only_busy=True):
            await asyncio.wait(busy, timeout=grace_s)
        if shared.open and not self._tasks(only_busy=True):
            # The last responses are still being sent.
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(grace_s, FLUSH_S)):
                    await shared.empty.wait()
        left = self._tasks()
        for connection in list(shared.open):
            connection.abort()
        for task in left:
            task.cancel()
        if left:
            await asyncio.wait(left)

    def _tasks(self, *, only_busy: bool = False) -> list[asyncio.Task[None]]:
        return [task for connection in self._shared.open for task in connection.list_tasks(only_busy=only_busy)]


class _Negotiation(asyncio.Protocol):
    """Passes a connection to the protocol that the client has chosen in the TLS handshake (ALPN)."""

    def __init__(self, shared: Shared, streams_max: int) -> None:
        self._shared, self._streams_max = shared, streams_max

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        connection: asyncio.Protocol
        if transport.get_extra_info("ssl_object").selected_alpn_protocol() == "h2":
            from k8sfromscratch.component_base.http.http2_connection import Http2ServerConnection

            connection = Http2ServerConnection(self._shared, self._streams_max)
        else:
            connection = HttpConnection(self._shared)
        transport.set_protocol(connection)
        connection.connection_made(transport)


async def serve(
    handler: Handler,
    *,
    host: str,
    port: int,
    tls: TlsFiles | None = None,
    client_ca_file: str = "",
    body_max_bytes: int = BODY_MAX_BYTES,
    protocol: TlsProtocol = TlsProtocol(),
    opened: socket.socket | None = None,
    http2_streams_max: int = 0,
) -> Server:
    """Starts a server. With port 0, the system chooses a free port. The hosts `0.0.0.0` and `::` stand for all addresses
    of both IP families. A socket that is already `opened` replaces the host and the port. Changed certificate files are
    reloaded. Raises OSError if the address is not available, and TlsError if the certificate cannot be used.

    With `tls` and `http2_streams_max`, the server also offers HTTP/2.
    """
    shared, context = Shared(handler, body_max_bytes), None
    accept: Callable[[], asyncio.Protocol] = partial(HttpConnection, shared)
    if tls is not None:
        alpn = ("h2", "http/1.1") if http2_streams_max else ("http/1.1",)
        context = server_context(tls, client_ca_file=client_ca_file, alpn=alpn, protocol=protocol)
        if http2_streams_max:
            accept = partial(_Negotiation, shared, http2_streams_max)
    listener = await create_server(accept, host, port, context, opened)
    renewing = (
        asyncio.create_task(_renew(CertificateReload(context, tls)), name="certificate")
        if context is not None and tls is not None
        else None
    )
    return Server(shared, listener, renewing)


async def _renew(certificate: CertificateReload) -> None:
    while True:
        await asyncio.sleep(RELOAD_EVERY_S)
        try:
            if certificate.reload_if_changed():
                log.info("serving the new certificate of %s", certificate.files.cert_file)
        except TlsError as error:
            log.error("keeping the previous certificate: %s", error)
