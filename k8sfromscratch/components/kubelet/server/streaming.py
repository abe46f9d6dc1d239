"""Forwards the connections of exec, attach and port-forward to the streaming server of the runtime.

    apiserver ══TLS══► kubelet ──TCP──► runtime's streaming server on this machine
              request header with the path of the runtime's URL, then all bytes in both directions

The kubelet does not interpret SPDY or WebSocket. The client and the runtime negotiate the protocol, so each feature
that both support works, including the half-closed stdin of `kubectl exec -i`.
"""

import asyncio
import contextlib
import logging
from urllib.parse import urlsplit

from k8sfromscratch.component_base.http.messages import Connection, Request, Upgrade

log = logging.getLogger(__name__)

PROTOCOLS_HEADER = "x-stream-protocol-version"
"""Runtimes expect one protocol per header line, like SPDY clients send them. Our HTTP server has joined these lines."""

CONNECT_TIMEOUT_S = 10.0
CHUNK_BYTES = 64 * 1024


def tunnel(request: Request, url: str) -> Upgrade:
    """Returns the upgrade that connects the client to `url`, which the runtime has created for this connection."""
    parts = urlsplit(url)
    host, port = parts.hostname or "", parts.port or 80
    target = parts.path + (f"?{parts.query}" if parts.query else "")
    head = _build_request_head(request, target, parts.netloc)

    async def run(client: Connection) -> None:
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                reader, writer = await asyncio.open_connection(host, port)
        except (OSError, TimeoutError) as error:
            log.warning("cannot connect to the runtime's streaming server at %s: %s", parts.netloc, error)
            client.writer.write(_bad_gateway(f"cannot connect to the runtime's streaming server:  {error}"))
            await client.writer.drain()
            return
        try:
            writer.write(head + client.initial)
            async with asyncio.TaskGroup() as tasks:
                upstream = tasks.create_task(_copy(client.reader, writer))
                await _copy(reader, client.writer)
                # The runtime has closed its side, so it reads no more data from the client.
                upstream.cancel()
        except* OSError as errors:  # also ENOTCONN, for the half-close of a connection that was reset
            log.debug("stream %s ended: %s", request.path, errors.exceptions[0])
        finally:
            writer.close()
            with contextlib.suppress(OSError):  # the runtime has closed the connection
                await writer.wait_closed()

    return Upgrade(run)


def _build_request_head(request: Request, target: str, host: str) -> bytes:
    lines = [f"{request.method} {target} HTTP/1.1", f"Host: {host}"]
    for name, value in request.headers.items():
        if name == PROTOCOLS_HEADER:
            lines += [f"{name}: {protocol.strip()}" for protocol in value.split(",")]
        elif name not in ("host", "authorization"):
            lines.append(f"{name}: {value}")
    return ("\r\n".join(lines) + "\r\n\r\n").encode("latin-1")


async def _copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    """Copies until the source ends. Then closes the sink for writing, if it supports that (TLS does not)."""
    while data := await source.read(CHUNK_BYTES):
        sink.write(data)
        await sink.drain()
    if sink.can_write_eof():
        sink.write_eof()


def _bad_gateway(text: str) -> bytes:
    body = text.encode()
    head = (
        "HTTP/1.1 502 Bad Gateway\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length:"
        f" {len(body)}\r\nConnection: close\r\n\r\n"
    )
    return head.encode() + body
