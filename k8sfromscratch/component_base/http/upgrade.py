"""Hands a connection over to another protocol that `connection` does not parse: SPDY/3.1, and WebSocket frames
that the server relays unchanged.

    before    transport ─► HttpConnection
    after     transport ─► StreamReaderProtocol ─► StreamReader, beginning with the bytes after the request's head
"""

import asyncio
import contextlib
import logging

from k8sfromscratch.component_base.http.messages import Connection, Upgrade
from k8sfromscratch.component_base.http.sockets import watch_peer, widen_receive_buffer

log = logging.getLogger(__name__)

BUFFER_BYTES = 2**16
"""asyncio's default limit for a StreamReader. It pauses reading if twice as many bytes are unread."""

LINGER_S = 5.0
"""Time for the client to read the remaining data and to close the connection."""


async def hand_over(transport: asyncio.Transport, unread: bytes, upgrade: Upgrade, name: str) -> None:
    """Runs the upgrade until it ends, then closes the connection."""
    sock = transport.get_extra_info("socket")
    if sock is not None:
        watch_peer(sock, stall_max_s=0)  # a person may leave a pager open for any time
        widen_receive_buffer(sock)
    connection = _take(transport, unread)
    try:
        await upgrade.run(connection)
        await _linger(connection)
    except (ConnectionError, asyncio.IncompleteReadError) as error:
        log.debug("upgraded connection %s ended: %s", name, error)
    except Exception:
        log.exception("upgraded connection %s failed", name)
    finally:
        connection.writer.close()


async def _linger(connection: Connection) -> None:
    """Reads and drops the client's input until it closes the connection or `LINGER_S` has passed. Closing a connection
    with unread input would reset it, and the client would lose data such as the exit status of its command.
    """
    reader, writer = connection.reader, connection.writer
    with contextlib.suppress(OSError):  # also a timeout, or a client that has reset the connection
        async with asyncio.timeout(LINGER_S):
            await writer.drain()
            if writer.can_write_eof():
                writer.write_eof()
            while await reader.read(BUFFER_BYTES):
                pass


def _take(transport: asyncio.Transport, unread: bytes) -> Connection:
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader(limit=BUFFER_BYTES, loop=loop)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    transport.pause_reading()
    transport.set_protocol(protocol)
    protocol.connection_made(transport)
    if unread:
        reader.feed_data(unread)
    with contextlib.suppress(RuntimeError):  # raised if the reader has paused the transport itself
        transport.resume_reading()
    return Connection(reader, asyncio.StreamWriter(transport, protocol, reader, loop))
