"""Ports for tests are reserved before their server starts and while it is stopped."""

import asyncio
import socket
import subprocess
import sys
from collections.abc import Callable

import pytest
import uvloop

from tests.support.programs import ports

ALL = 60999 - 32768
"""Size of the kernel's range of free ports. After so many choices, a port would be repeated."""


def test_no_port_is_returned_twice() -> None:
    mine = {ports.free_port() for _ in range(20)}
    assert len(mine) == 20
    for _ in range(ALL):
        with socket.socket() as other:
            other.bind(("127.0.0.1", 0))
            assert other.getsockname()[1] not in mine


@pytest.mark.parametrize("loop", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
def test_a_server_can_use_its_port_repeatedly_and_a_stopped_one_refuses_connections(
    loop: Callable[[], asyncio.AbstractEventLoop],
) -> None:
    port = ports.free_port()

    async def main() -> None:
        for _ in range(3):
            with pytest.raises(ConnectionRefusedError):
                await asyncio.open_connection("127.0.0.1", port)
            server = await asyncio.get_running_loop().create_server(asyncio.Protocol, "127.0.0.1", port)
            _, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.close()
            await writer.wait_closed()
            server.close()
            await server.wait_closed()

    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(main())


def test_two_servers_never_share_a_port() -> None:
    port = ports.free_port()
    with socket.create_server(("127.0.0.1", port)):
        script = f"import asyncio; asyncio.run(asyncio.start_server(print, '127.0.0.1', {port}))"
        done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
        assert "address already in use" in done.stderr


def test_the_number_of_reserved_ports_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "HELD_MAX", len(ports._held) + 1)
    for _ in range(5):
        ports.free_port()
    assert len(ports._held) == ports.HELD_MAX
