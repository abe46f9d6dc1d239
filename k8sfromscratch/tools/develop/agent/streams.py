"""One interface for TCP connections and the channels of a tunnel, and the copying between two of them."""

import asyncio
import contextlib
import os
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from typing import Any, Protocol

CHUNK_BYTES = 64 * 1024
DIAL_TIMEOUT_S = 10.0


class Stream(Protocol):
    """Bytes in both directions. `read` and `write` raise OSError if the connection is broken."""

    async def read(self) -> bytes:
        """Returns the next bytes. An empty result means that the peer sends nothing more."""

    async def write(self, data: bytes) -> None: ...

    def write_eof(self) -> None: ...

    def close(self, *, is_broken: bool = False) -> None:
        """With `is_broken`, the peer gets an error instead of the regular end. Only the first call has an effect."""

    def has_ended(self) -> bool:
        """Returns whether the peer has closed or broken the connection."""


class Tcp:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self.socket: socket.socket = writer.get_extra_info("socket")

    async def read(self) -> bytes:
        return await self._reader.read(CHUNK_BYTES)

    async def write(self, data: bytes) -> None:
        self._check_open()
        self._writer.write(data)
        await self._writer.drain()

    def write_eof(self) -> None:
        self._check_open()
        self._writer.write_eof()

    def close(self, *, is_broken: bool = False) -> None:
        if is_broken and not self._writer.is_closing():
            with contextlib.suppress(OSError):
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self._writer.transport.abort()
        self._writer.close()

    def has_ended(self) -> bool:
        return self._reader.at_eof() or self._writer.is_closing()

    def _check_open(self) -> None:
        """uvloop would raise RuntimeError."""
        if self._writer.is_closing():
            raise ConnectionResetError("the connection is closed")


class Tasks:
    """Owns the tasks of connections. An OSError ends only its task. The end of the block cancels all."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()

    def __len__(self) -> int:
        return len(self._tasks)

    def start(self, work: Coroutine[Any, Any, None], stream: Stream | None = None) -> None:
        """Closes `stream` when the work ends."""

        def finish(task: asyncio.Task[None]) -> None:
            self._tasks.discard(task)
            error = asyncio.CancelledError() if task.cancelled() else task.exception()
            if stream is not None:
                stream.close(is_broken=error is not None)
            if isinstance(error, Exception) and not isinstance(error, OSError):
                raise error  # the event loop logs it

        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(finish)

    async def __aenter__(self) -> "Tasks":
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


async def listen(tasks: Tasks, serve: Callable[[Tcp], Coroutine[Any, Any, None]], **where: Any) -> asyncio.Server:
    """Runs `serve` for each connection. `where` is `host` and `port`, or `sock`. The caller closes the server."""

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        client = Tcp(reader, writer)
        tasks.start(serve(client), client)

    return await asyncio.start_server(accept, backlog=socket.SOMAXCONN, **where)


async def dial(host: str, port: int) -> Tcp:
    """Raises OSError."""
    try:
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            return Tcp(*await asyncio.open_connection(host, port))
    except TimeoutError:
        raise TimeoutError(f"no answer within {DIAL_TIMEOUT_S:g} s") from None
    except (ValueError, OverflowError) as error:
        raise OSError(f"invalid address: {error}") from error


def describe_failure(error: OSError) -> str:
    """Returns the system's text for a failed connection, which asyncio replaces with the address."""
    return os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)


async def splice(client: Stream, server: Stream, received: bytes = b"") -> None:
    """Copies both directions until both have ended, and closes `server`. `received` came from the client already."""

    async def copy(source: Stream, sink: Stream, data: bytes = b"") -> None:
        while data := data or await source.read():
            await sink.write(data)
            data = b""
        sink.write_eof()

    try:
        async with running(copy(client, server, received), copy(server, client)) as copies:
            await asyncio.gather(*copies)
        server.close()
    finally:
        server.close(is_broken=True)


@contextlib.asynccontextmanager
async def running(*works: Awaitable[Any]) -> AsyncIterator[list[asyncio.Future[Any]]]:
    """Yields a task for each work, and cancels those that still run at the end of the block."""
    tasks: list[asyncio.Future[Any]] = [asyncio.ensure_future(work) for work in works]
    try:
        yield tasks
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
