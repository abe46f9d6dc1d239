"""Writes the responses of an HTTP/1.1 connection, only as fast as the client reads them."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable

from k8sfromscratch.component_base.http.sockets import UNSENT_BYTES, limit_unsent, reset_at_close
from k8sfromscratch.component_base.long_work import Pace

SLICE_BYTES = 64 * 1024
"""A large body is encrypted in slices of this size. A slice fits into the processor's cache, and the client decrypts it
while the server encrypts the next. TLS keeps a buffer of this size until the connection ends.
"""
WIDE_BYTES = 1024**2
"""A larger body gets larger buffers, which save 7 % of the time of a list. The budget allows only few such bodies."""


class ResponseWriter:
    """Calls `on_blocked` when it begins and ends to wait for the client."""

    def __init__(self, transport: asyncio.Transport, on_blocked: Callable[[], None]) -> None:
        self._transport = transport
        self._on_blocked: Callable[[], None] | None = on_blocked
        self._writable: asyncio.Future[None] | None = None
        self.is_paused = False
        self.blocked_bytes = 0
        """The size of the body or chunk whose client does not read now."""

    def resume(self) -> None:
        self.is_paused = False
        if self._writable is not None and not self._writable.done():
            self._writable.set_result(None)

    def close(self) -> None:
        self._on_blocked = None
        self.resume()

    async def write(self, head: bytes, body: bytes) -> None:
        """Returns when the transport accepts more data. Raises ConnectionResetError if the client disconnected."""
        if len(body) <= SLICE_BYTES:
            self._transport.write(head + body)
        else:
            self._transport.write(head)
            view = memoryview(body)
            if len(body) > WIDE_BYTES:
                limit_unsent(self._transport, WIDE_BYTES)
                await self._write_slices(view[:-UNSENT_BYTES], 2 * SLICE_BYTES, len(body))
                limit_unsent(self._transport)  # the rest waits until the client has read most of the body
                view = view[-UNSENT_BYTES:]
            await self._write_slices(view, SLICE_BYTES, len(body))
        if self.is_paused:
            await self._wait_writable(len(head) + len(body))

    async def _write_slices(self, part: memoryview, slice_bytes: int, body_bytes: int) -> None:
        pace = Pace()
        for start in range(0, len(part), slice_bytes):
            if pace.is_due():
                await pace.pause()
            if self.is_paused or self._on_blocked is None:
                await self._wait_writable(body_bytes)
            self._transport.write(part[start : start + slice_bytes])

    async def write_chunks(
        self, head: bytes, chunks: AsyncIterator[bytes], *, is_framed: bool, is_bodiless: bool, is_bulk: bool
    ) -> None:
        """Sends chunks as they arrive. The iterator waits while the client reads slowly, and is always closed.

        For `is_bulk`, see `Response`.
        """
        write = self._transport.write
        try:
            write(head)
            if is_bodiless:
                return
            if is_bulk and is_framed:
                return await self._write_bulk(chunks)
            async for chunk in chunks:
                if not is_framed:
                    await self.write(b"", chunk)
                elif len(chunk) > SLICE_BYTES:
                    await self.write(b"%x\r\n" % len(chunk), chunk)
                    write(b"\r\n")
                elif chunk:
                    write(b"%x\r\n%b\r\n" % (len(chunk), chunk))
                    if self.is_paused:
                        await self._wait_writable(len(chunk))
                del chunk  # the next one may take hours
            if is_framed:
                write(b"0\r\n\r\n")
        except ConnectionAbortedError:
            reset_at_close(self._transport)  # without frames, only this shows that the body is incomplete
            raise
        finally:
            close = getattr(chunks, "aclose", None)
            if close is not None:
                await close()

    async def _write_bulk(self, chunks: AsyncIterator[bytes]) -> None:
        """Sends chunks with the buffers of a large body. As in `write`, the last bytes get the usual buffers."""
        waiting = deque[bytes]()
        limit_unsent(self._transport, WIDE_BYTES)
        end = b""  # of the previous chunk
        async for chunk in chunks:
            if chunk:
                waiting.append(chunk)
            del chunk
            while waiting and sum(map(len, waiting)) - len(waiting[0]) >= UNSENT_BYTES:
                end = await self._write_first(end, waiting, 2 * SLICE_BYTES)
        limit_unsent(self._transport)
        while waiting:
            end = await self._write_first(end, waiting, SLICE_BYTES)
        await self.write(end, b"0\r\n\r\n")

    async def _write_first(self, before: bytes, waiting: deque[bytes], slice_bytes: int) -> bytes:
        """Sends a chunk, and returns the end of its frame. Short bytes share the system call of a slice."""
        held_bytes = sum(map(len, waiting))
        rest = memoryview(waiting.popleft())
        frame = [b"%b%x\r\n" % (before, len(rest))]
        while rest:
            if self.is_paused or self._on_blocked is None:
                await self._wait_writable(held_bytes)
            size_bytes = slice_bytes if len(rest) > 1.25 * slice_bytes else len(rest)
            self._transport.writelines([*frame, rest[:size_bytes]])
            frame, rest = [], rest[size_bytes:]
        return b"\r\n"

    async def _wait_writable(self, size_bytes: int) -> None:
        self._report(size_bytes)
        while self.is_paused:
            self._writable = asyncio.get_running_loop().create_future()
            await self._writable
        self._report(0)

    def _report(self, blocked_bytes: int) -> None:
        if self._on_blocked is None:
            raise ConnectionResetError("the connection was lost")
        self.blocked_bytes = blocked_bytes
        self._on_blocked()
