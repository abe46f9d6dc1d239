"""Many connections (channels) in one stream of bytes, which both sides can open.

    opener                                other side
    OPEN, a request as JSON        ──►
                                   ◄──    ACCEPT with JSON, or REFUSE with a reason
    DATA … EOF                     ◄─►    DATA … EOF; CREDIT allows more DATA
    CLOSE                          ◄─►    without an EOF before it, the connection is broken

Port-forward cannot do this itself: only its client opens connections, and one that is not read blocks all others. Here,
a program that stops at a breakpoint blocks only its own channels. Pings detect a computer that has vanished.
"""

import asyncio
import json
import struct
from collections.abc import Awaitable, Callable, Coroutine
from itertools import count
from typing import Any

from k8sfromscratch.tools.develop.agent.streams import CHUNK_BYTES, Tasks, running

VERSION = 1
"""Of frames and requests. An agent refuses a command with another one."""
WINDOW_BYTES = 256 * 1024
"""Unread data of a channel. With a round trip of 25 ms, this allows 10 MB/s."""
PING_S = 1.0
SILENT_PINGS_MAX = 7
"""A peer counts as gone after this many intervals without any data. A busy node then still restores a Service within 15 s."""

_OPEN, _ACCEPT, _REFUSE, _DATA, _CREDIT, _EOF, _CLOSE, _PING = range(8)
_HEAD = struct.Struct("!BQI")
"""Kind, channel and length of the payload."""

Message = dict[str, Any]


class Refusal(OSError):
    """The other side has refused a request, for the reason in the message."""


class Channel:
    """A `Stream` in a tunnel. `answer` is the message with which the other side has accepted it."""

    def __init__(self, send: Callable[[int, bytes], None], forget: Callable[[], object]) -> None:
        self._send, self._forget = send, forget
        self.answer: Message | None = None
        self._unread = bytearray()
        self._credit, self._owed = WINDOW_BYTES, 0
        self._has_eof = self._has_sent_eof = False
        self._error: OSError | None = None
        self._changed = asyncio.Event()

    def accept(self, **answer: Any) -> None:
        self._send(_ACCEPT, json.dumps(answer).encode())

    def refuse(self, reason: str) -> None:
        self._send(_REFUSE, reason.encode())

    async def read(self) -> bytes:
        await self.wait_until(lambda: bool(self._unread) or self._has_eof)
        data = bytes(self._unread)
        self._unread.clear()
        self._owed += len(data)
        if self._owed >= WINDOW_BYTES // 4:
            self._send(_CREDIT, self._owed.to_bytes(4))
            self._owed = 0
        return data

    async def write(self, data: bytes) -> None:
        while data:
            await self.wait_until(lambda: self._credit > 0 and self._error is None)
            size = min(len(data), self._credit, CHUNK_BYTES)
            self._send(_DATA, data[:size])
            self._credit, data = self._credit - size, data[size:]

    def write_eof(self) -> None:
        if not self._has_sent_eof:
            self._has_sent_eof = True
            self._send(_EOF, b"")

    def close(self, *, is_broken: bool = False) -> None:
        if self._error is None:
            if not is_broken:
                self.write_eof()
            self._send(_CLOSE, b"")
            self.receive(_CLOSE, b"")

    def has_ended(self) -> bool:
        return self._has_eof or self._error is not None

    def receive(self, kind: int, payload: bytes) -> None:
        if kind == _DATA:
            self._unread += payload
        elif kind == _CREDIT:
            self._credit += int.from_bytes(payload)
        elif kind == _EOF:
            self._has_eof = True
        elif kind == _ACCEPT:
            self.answer = json.loads(payload)
        else:
            self._error = (
                Refusal(payload.decode()) if kind == _REFUSE else ConnectionResetError("the channel is closed")
            )
            self._forget()
        self._changed.set()

    async def wait_until(self, holds: Callable[[], bool]) -> None:
        """Raises OSError if the channel ends first."""
        while not holds():
            if self._error is not None:
                raise self._error
            self._changed.clear()
            await self._changed.wait()


class Tunnel:
    """One side of a tunnel. `serve` gets each request of the other side, and must accept or refuse its channel."""

    def __init__(self, serve: Callable[[Message, Channel], Coroutine[Any, Any, None]], *, is_agent: bool) -> None:
        self._serve = serve
        self._numbers = count(int(is_agent), 2)
        self._channels: dict[int, Channel] = {}
        self._unsent = bytearray()
        """The windows of the channels limit its size."""
        self._has_unsent = asyncio.Event()
        self._silent_pings = 0
        self._has_ended = False

    async def open(self, **request: Any) -> Channel:
        """Returns the accepted channel. Raises Refusal, or another OSError if the tunnel ends."""
        if self._has_ended:
            raise ConnectionResetError("the tunnel is closed")
        number = next(self._numbers)
        channel = self._add(number)
        self._send(number, _OPEN, json.dumps(request).encode())
        try:
            await channel.wait_until(lambda: channel.answer is not None)
        except BaseException:
            channel.close(is_broken=True)
            raise
        return channel

    async def ask(self, **request: Any) -> Message:
        """Returns only the answer to a request. Raises the errors of `open`."""
        channel = await self.open(**request)
        channel.close()
        return channel.answer or {}

    async def run(self, read: Callable[[], Awaitable[bytes]], write: Callable[[bytes], Awaitable[None]]) -> None:
        """Exchanges frames until the stream ends or the peer is silent. Then breaks all channels and raises OSError."""
        async with Tasks() as tasks:
            try:
                async with running(self._receive(read, tasks), self._flush(write), self._ping()) as loops:
                    await asyncio.gather(*loops)
            finally:
                self._has_ended = True
                for channel in list(self._channels.values()):
                    channel.receive(_CLOSE, b"")

    def _add(self, number: int) -> Channel:
        channel = Channel(lambda *frame: self._send(number, *frame), lambda: self._channels.pop(number, None))
        self._channels[number] = channel
        return channel

    def _send(self, number: int, kind: int, payload: bytes) -> None:
        self._unsent += _HEAD.pack(kind, number, len(payload)) + payload
        self._has_unsent.set()

    async def _flush(self, write: Callable[[bytes], Awaitable[None]]) -> None:
        while True:
            await self._has_unsent.wait()
            self._has_unsent.clear()
            data, self._unsent = bytes(self._unsent), bytearray()
            await write(data)

    async def _ping(self) -> None:
        while self._silent_pings <= SILENT_PINGS_MAX:
            self._silent_pings += 1
            self._send(0, _PING, b"")
            await asyncio.sleep(PING_S)
        raise TimeoutError(f"no answer for {SILENT_PINGS_MAX * PING_S:g} s")

    async def _receive(self, read: Callable[[], Awaitable[bytes]], tasks: Tasks) -> None:
        received = bytearray()
        while data := await read():
            self._silent_pings = 0
            received += data
            while len(received) >= _HEAD.size:
                kind, number, size = _HEAD.unpack_from(received)
                if kind > _PING or size > CHUNK_BYTES:
                    raise ConnectionError("the peer uses another protocol")
                if len(received) < _HEAD.size + size:
                    break
                payload = bytes(received[_HEAD.size : _HEAD.size + size])
                del received[: _HEAD.size + size]
                if kind == _OPEN:
                    channel = self._add(number)
                    tasks.start(self._serve(json.loads(payload), channel), channel)
                elif kind != _PING and number in self._channels:
                    self._channels[number].receive(kind, payload)
        raise ConnectionResetError("the connection has ended")
