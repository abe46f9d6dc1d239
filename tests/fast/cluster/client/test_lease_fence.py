"""A leader is paused while it prepares a write, and resumes after its lease has expired."""

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress

import pytest
import uvloop

from k8sfromscratch.client import TransportError
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.lease_fence import FencedTransport, LeaseFence
from k8sfromscratch.component_base.clock import SystemClock

HELD_S = 10.0
WAIT_S = 30.0


class StoppedClock(SystemClock):
    time_s = 0.0

    def boottime(self) -> float:
        return self.time_s


class Listener:
    """A server that never answers. The kernel accepts its connections, so that it needs no turn of the event loop."""

    def __init__(self, listening: socket.socket) -> None:
        self._listening = listening
        self._listening.setblocking(False)
        self._connections: list[socket.socket] = []

    def has_received(self) -> bool:
        with suppress(BlockingIOError):
            self._connections.append(self._listening.accept()[0])
        for connection in self._connections:
            with suppress(BlockingIOError):
                if connection.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT):
                    return True
        return False

    def close(self) -> None:
        for connection in self._connections:
            connection.close()


async def is_sent_before_pause(turns: int, body: bytes) -> bool:
    """Pauses a write after some turns of the event loop. Fails if it is sent later."""
    clock = StoppedClock()
    fence = LeaseFence(clock)
    fence.open_until(HELD_S)
    with socket.create_server(("127.0.0.1", 0)) as listening:
        server = Listener(listening)
        transport = FencedTransport(HttpsTransport(f"http://127.0.0.1:{listening.getsockname()[1]}"), fence)
        writing = asyncio.create_task(transport.request("PUT", "/", body=body, timeout_s=WAIT_S))
        try:
            for _ in range(turns):
                await asyncio.sleep(0)
            if server.has_received():
                return True
            clock.time_s = 2 * HELD_S
            while not writing.done():
                await asyncio.sleep(0)
                assert not server.has_received(), f"a write was sent after a pause in turn {turns}"
            with pytest.raises(TransportError, match="the lease was not renewed"):
                await writing
            assert not server.has_received()
            return False
        finally:
            writing.cancel()
            await asyncio.wait([writing])
            await transport.close()
            server.close()


@pytest.mark.parametrize("body", [b"{}", b""])
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def test_a_write_is_sent_before_the_pause_or_never(run: Callable[..., bool], body: bytes) -> None:
    turns = 1
    while not run(is_sent_before_pause(turns, body)):
        turns += 1
    assert turns > 1
