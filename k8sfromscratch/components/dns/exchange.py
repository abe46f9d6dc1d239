"""Sends one query to another name server, by TCP or TLS (RFC 7858), and returns its response.

Connections stay open for further queries.
"""

import asyncio
import contextlib
import ssl
import struct
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.core.protocols.dns.forwarding import Upstream

IDLE_S = 10.0
"""An open connection is used again within this time. This is CoreDNS's default."""
IDLE_MAX = 20

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@dataclass(slots=True)
class ConnectionPool:
    """Connections to one name server. A connection carries one query at a time."""

    upstream: Upstream
    env: Env
    tls: ssl.SSLContext | None = None
    server_name: str = ""
    idle: list[tuple[float, Connection]] = field(default_factory=list)
    """Open connections with the time of their last response."""

    async def exchange(self, packet: bytes) -> tuple[bytes, bool]:
        """Returns the response, and whether the connection was open before.

        Raises OSError, ValueError or asyncio.IncompleteReadError.
        """
        while self.idle:
            last_s, connection = self.idle.pop()
            if self.env.clock.monotonic() - last_s > IDLE_S:
                connection[1].close()
                continue
            with contextlib.suppress(
                OSError, asyncio.IncompleteReadError
            ):  # the server has closed it: open another one
                async with self._use(connection):
                    return await _exchange_by_stream(connection, packet), True
        connection = await asyncio.open_connection(
            self.upstream.address,
            self.upstream.port,
            ssl=self.tls,
            server_hostname=(self.server_name or self.upstream.address) if self.tls else None,
        )
        async with self._use(connection):
            return await _exchange_by_stream(connection, packet), False

    def close(self) -> None:
        for _, (_, writer) in self.idle:
            writer.close()
        self.idle.clear()

    @contextlib.asynccontextmanager
    async def _use(self, connection: Connection) -> AsyncIterator[None]:
        """Keeps the connection if the block succeeds. Closes it otherwise."""
        is_usable = False
        try:
            yield
            is_usable = len(self.idle) < IDLE_MAX
        finally:
            if is_usable:
                self.idle.append((self.env.clock.monotonic(), connection))
            else:
                connection[1].close()


async def _exchange_by_stream(connection: Connection, packet: bytes) -> bytes:
    reader, writer = connection
    writer.write(struct.pack("!H", len(packet)) + packet)
    (length,) = struct.unpack("!H", await reader.readexactly(2))
    response = await reader.readexactly(length)
    if response[:2] != packet[:2]:
        raise ValueError("the response has another identifier")
    return response


def build_tls_context(files: tuple[str, ...]) -> ssl.SSLContext:
    """Returns the context for the arguments of `tls`: none, CA, certificate and key, or all three. Raises OSError."""
    context = create_default_context(cafile=files[-1] if len(files) in (1, 3) else None)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if len(files) > 1:
        context.load_cert_chain(files[0], files[1])
    return context
