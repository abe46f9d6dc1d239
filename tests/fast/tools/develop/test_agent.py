"""The agent divides a Service's traffic between developers and pods, and ends when no developer is left."""

import asyncio
import random
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import aiohttp
import pytest
import uvloop

from k8sfromscratch.tools.develop.agent import server, tunnel
from k8sfromscratch.tools.develop.agent.streams import Tcp, dial, running
from k8sfromscratch.tools.develop.agent.tunnel import WINDOW_BYTES, Refusal, Tunnel
from k8sfromscratch.tools.develop.agent_job import pack_agent
from tests.support.tools.develop.local_agent import HOST, LocalAgent, exchange, run_agent, wait_until

CLOSED_PORT = 1


@pytest.fixture(params=[asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
def run(request: pytest.FixtureRequest):
    """The agent uses the event loop that its image has."""
    return request.param


def open_client(local: LocalAgent) -> aiohttp.ClientSession:
    """All requests use the same connection."""
    return aiohttp.ClientSession(f"http://{HOST}:{local.port}", connector=aiohttp.TCPConnector(limit=1))


async def ask(client: aiohttp.ClientSession, developer: str = "", **options) -> bytes:
    method = "POST" if options else "GET"
    async with client.request(method, f"/{developer}", headers={"X-Dev": developer}, **options) as response:
        return await response.read()


async def echo(client: Tcp) -> None:
    """Answers only after the client's end."""
    received = b""
    while data := await client.read():
        received += data
    await client.write(received)


def test_each_request_of_a_connection_goes_to_the_developer_of_its_header(run) -> None:
    async def check() -> None:
        async with run_agent() as local, open_client(local) as client:
            await local.join("ann", "a")
            await local.join("bob", "b")
            answers = [await ask(client, value) for value in ("a", "", "b", "aa", "A", "a")]
            assert answers == [b"ann", b"pod", b"bob", b"pod", b"pod", b"ann"]
            assert (local.paths["ann"], local.paths["bob"]) == (["/a", "/a"], ["/b"])
            await local.join("eve")
            assert [await ask(client, value) for value in ("a", "")] == [b"ann", b"eve"]
            with pytest.raises(Refusal, match="bob receives these requests already"):
                await local.join("joe", "b")

    run(check())


@pytest.mark.parametrize("options", [{}, {"chunked": True}, {"expect100": True}], ids=str)
def test_large_bodies_arrive_unchanged(run, options: dict) -> None:
    body = random.Random(1).randbytes(3 * WINDOW_BYTES)

    async def check() -> None:
        async with run_agent() as local, open_client(local) as client:
            await local.join("ann", "a")
            assert await ask(client, "a", data=body, **options) == b"ann" + body
            assert await ask(client, "b", data=body, **options) == b"pod" + body

    run(check())


def test_websockets_follow_the_header(run) -> None:
    async def check() -> None:
        async with run_agent() as local, open_client(local) as client:
            await local.join("ann", "a")
            for value, name in (("a", "ann"), ("b", "pod")):
                async with client.ws_connect("/", headers={"X-Dev": value}) as websocket:
                    for text in ("1", "2"):
                        await websocket.send_str(text)
                        assert await websocket.receive_str() == name + text

    run(check())


def test_pipelined_requests_and_old_clients_are_routed(run) -> None:
    requests = b"HEAD /1 HTTP/1.1\r\nHost: w\r\nx-dev: a\r\n\r\nGET /2 HTTP/1.1\r\nHost: w\r\n\r\n"

    async def check() -> None:
        async with run_agent() as local:
            await local.join("ann", "a")
            answers = await exchange(local.port, requests + b"GET /3 HTTP/1.0\r\nx-dev: a\r\n\r\n")
            assert answers.count(b" 200 OK") == 3 and answers.endswith(b"ann")
            assert local.paths == {"ann": ["/1", "/3"], "pod": ["/2"]}

    run(check())


@pytest.mark.parametrize("header", ["", "a"])
@pytest.mark.parametrize("start", [b"\x16\x03\x01", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"], ids=["TLS", "HTTP/2"])
def test_other_protocols_pass_unchanged_to_the_developer_without_a_header(run, start: bytes, header: str) -> None:
    async def check() -> None:
        async with run_agent() as local:
            if header:
                await local.join("ann", header)
            await local.join("eve", port=await local.listen(echo))
            with closing(await dial(HOST, local.port)) as client:
                await client.write(start)
                client.write_eof()
                assert await client.read() == start

    run(check())


@pytest.mark.parametrize("header", ["", "a"])
def test_the_pods_answer_while_the_program_does_not_listen(
    run, header: str, capsys: pytest.CaptureFixture[str]
) -> None:
    async def check() -> None:
        async with run_agent() as local, open_client(local) as client:
            await local.join("ann", header, port=CLOSED_PORT)
            assert [await ask(client, "a") for _ in range(2)] == [b"pod", b"pod"]

    run(check())
    assert capsys.readouterr().err.count("does not listen on port 1") == 1


def test_a_channel_that_is_not_read_blocks_no_other(run) -> None:
    async def flood(client: Tcp) -> None:
        while True:
            await client.write(bytes(WINDOW_BYTES))

    async def check() -> None:
        async with run_agent() as local, open_client(local) as client:
            session = await local.join("ann")
            unread = await session.dial_in_cluster(HOST, await local.listen(flood))
            for _ in range(20):
                assert await ask(client) == b"ann"
            assert len(await unread.read()) <= WINDOW_BYTES

    run(check())


def test_a_silent_peer_ends_the_tunnel_and_its_channels(run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tunnel, "PING_S", 0.001)

    async def check() -> None:
        side, nothing = Tunnel(None, is_agent=True), asyncio.Queue()
        ends = side.run(nothing.get, asyncio.Queue().put), side.open(port=1)
        assert list(map(type, await asyncio.gather(*ends, return_exceptions=True))) == [
            TimeoutError,
            ConnectionResetError,
        ]

    run(check())


class Access:
    def __init__(self, *, may_restore: bool) -> None:
        self.may_restore, self.attempts = may_restore, 0

    def is_allowed(self) -> bool:
        return self.may_restore

    def restore(self) -> None:
        self.attempts += 1
        if not self.may_restore:
            raise PermissionError


@pytest.mark.parametrize("may_restore", [True, False])
def test_the_agent_ends_only_after_the_last_tunnel_and_a_restoration(run, may_restore: bool, monkeypatch) -> None:
    monkeypatch.setattr(server, "DRAIN_MIN_S", 0.0)
    monkeypatch.setattr(server, "POLL_S", 0.001)
    access = Access(may_restore=may_restore)

    async def check() -> None:
        async with run_agent(access) as local, open_client(local) as client:
            ann, bob = await local.join("ann", "a"), await local.join("bob", "b")
            assert ann.can_agent_restore == may_restore
            async with running(local.agent.wait_until_finished()) as (finished,):
                assert await ann.tunnel.ask(action="leave") == {"is_last": False}
                assert [await ask(client, value) for value in "ab"] == [b"pod", b"bob"]
                assert access.attempts == 0
                local.connections[bob].close(is_broken=True)
                await wait_until(lambda: access.attempts)
                assert await ask(client, "b") == b"pod"
                if may_restore:
                    await finished
                assert finished.done() == may_restore

    run(check())


def test_the_packed_agent_needs_only_the_standard_library(tmp_path: Path) -> None:
    (tmp_path / "agent.zip").write_bytes(pack_agent())
    command = [sys.executable, "-I", "-S", "agent.zip", "settings.json"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stderr.endswith("No such file or directory: 'settings.json'\n")
