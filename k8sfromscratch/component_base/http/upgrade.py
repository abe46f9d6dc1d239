"""Hands a connection over to another protocol that `connection` does not parse: SPDY/3.1, and WebSocket frames
that the server relays unchanged.

    before    transport ─► HttpConnection
    after     transport ─► StreamReaderProtocol ─► StreamReader, beginning with the bytes after the request's head

A direction whose receiver does not read has full buffers, also in the connection to the backend. They count in the
server's `budget` until the receiver continues.
"""

import asyncio
import contextlib
import logging
from collections.abc import Iterable
from typing import cast

from k8sfromscratch.component_base.http.budget import Account
from k8sfromscratch.component_base.http.messages import Connection, Upgrade
from k8sfromscratch.component_base.http.sockets import watch_peer, widen_receive_buffer

log = logging.getLogger(__name__)

BUFFER_BYTES = 2**16
"""asyncio's default limit for a StreamReader. It pauses reading if twice as many bytes are unread."""

LINGER_S = 5.0
"""Time for the client to read the remaining data and to close the connection."""

BLOCKED_BYTES = 1024**2
"""The charge for the full buffers of one direction: those of the reader, the writer, and TLS on both sides."""
COPIES = 3
"""A message that waits for the client exists as the source, as a frame, and encrypted."""


class _Backlog(asyncio.StreamReaderProtocol):
    """Charges the account while the client or the upgrade does not read. It is the transport of its reader."""

    def __init__(self, reader: asyncio.StreamReader, transport: asyncio.Transport, account: Account) -> None:
        super().__init__(reader)
        self._client, self._account = transport, account
        self._is_input_blocked = self._is_output_blocked = False
        self._unsent_bytes = self._unfinished_bytes = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(cast("asyncio.BaseTransport", self))

    def get_extra_info(self, name: str) -> object:
        return self._client.get_extra_info(name)

    def pause_reading(self) -> None:
        self._client.pause_reading()
        self._is_input_blocked = True
        self._charge()

    def resume_reading(self) -> None:
        self._is_input_blocked = False
        self._charge()
        self._client.resume_reading()

    def pause_writing(self) -> None:
        super().pause_writing()
        self._is_output_blocked = True

    def resume_writing(self) -> None:
        self._is_output_blocked, self._unsent_bytes = False, 0
        self._charge()
        super().resume_writing()

    def note_written(self, size_bytes: int) -> None:
        if self._is_output_blocked:
            self._unsent_bytes += size_bytes
            self._charge()

    def note_unfinished(self, size_bytes: int) -> None:
        if size_bytes != self._unfinished_bytes:
            self._unfinished_bytes = size_bytes
            self._charge()

    def _charge(self) -> None:
        directions = self._is_input_blocked + self._is_output_blocked
        unreserved_bytes = max(COPIES * self._unsent_bytes - self._account.reserved, 0)
        self._account.charge(directions * BLOCKED_BYTES + unreserved_bytes + COPIES * self._unfinished_bytes)


class _Writer(asyncio.StreamWriter):
    """Reports the size of each write to the `_Backlog`."""

    def __init__(self, transport: asyncio.Transport, backlog: _Backlog, reader: asyncio.StreamReader) -> None:
        super().__init__(transport, backlog, reader, asyncio.get_running_loop())
        self._backlog = backlog

    def write(self, data: bytes | bytearray | memoryview) -> None:
        super().write(data)
        self._backlog.note_written(len(data))

    def writelines(self, data: Iterable[bytes | bytearray | memoryview]) -> None:
        self.write(b"".join(data))


async def hand_over(transport: asyncio.Transport, unread: bytes, upgrade: Upgrade, name: str, account: Account) -> None:
    """Runs the upgrade until it ends, then closes the connection."""
    sock = transport.get_extra_info("socket")
    if sock is not None:
        watch_peer(sock, stall_max_s=0)  # a person may leave a pager open for any time
        widen_receive_buffer(sock)
    connection = _take(transport, unread, account)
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


def _take(transport: asyncio.Transport, unread: bytes, account: Account) -> Connection:
    reader = asyncio.StreamReader(limit=BUFFER_BYTES)
    protocol = _Backlog(reader, transport, account)
    transport.pause_reading()
    transport.set_protocol(protocol)
    protocol.connection_made(transport)
    if unread:
        reader.feed_data(unread)
    with contextlib.suppress(RuntimeError):  # raised if the reader has paused the transport itself
        transport.resume_reading()
    return Connection(reader, _Writer(transport, protocol, reader), protocol.note_unfinished)
