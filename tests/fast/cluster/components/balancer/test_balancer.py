"""The balancer with real clients and servers: apiservers that stop, hang, or report that they are not ready."""

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import uvloop

from k8sfromscratch.client import TransportError
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.components.balancer.app import Balancer
from k8sfromscratch.components.balancer.config import BalancerFlags
from k8sfromscratch.components.balancer.relay import RelayEnd
from k8sfromscratch.core.network.apiserver_balancer import Backend, State

ANSWER_S = 60.0
"""Timeout of checks. Healthy servers must respond in time even on a busy machine."""
HANGING_S = 0.1
"""Timeout of the checks of a server that hangs."""


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("pki")
    now, ca_key, key = datetime.now(UTC), pki.make_key(), pki.make_key()
    ca = pki.issue(pki.Spec("ca", ca=True), ca_key, None, now)
    server = pki.issue(
        pki.Spec("apiserver", ip_addresses=("127.0.0.1",), usages=("server",)), key, pki.Authority(ca, ca_key), now
    )
    (folder / "ca.crt").write_bytes(pki.certificate_pem(ca))
    (folder / "tls.crt").write_bytes(pki.certificate_pem(server))
    (folder / "tls.key").write_bytes(pki.key_pem(key))
    return folder


class ApiServer:
    """A simple apiserver with /readyz, a name, and a response that does not end."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.ready = asyncio.Event()
        self.ready.set()
        self.says = 200
        self.hangs = False
        self.server: Server | None = None

    async def start(self, certificates: Path, port: int = 0) -> str:
        files = TlsFiles(str(certificates / "tls.crt"), str(certificates / "tls.key"))
        self.server = await serve(self._handle, host="127.0.0.1", port=port, tls=files)
        return f"127.0.0.1:{self.server.port}"

    async def stop(self) -> int:
        assert self.server is not None
        port = self.server.port
        self.ready.set()
        await self.server.close(0)
        return port

    async def _handle(self, request: Request) -> Response:
        match request.path:
            case "/readyz":
                await self.ready.wait()
                return Response(self.says, b"ok")
            case "/watch":
                return Response(200, self._endless())
        return Response(200, self.name.encode())

    async def _endless(self) -> AsyncIterator[bytes]:
        yield self.name.encode()
        await asyncio.get_running_loop().create_future()


class Play:
    """Three apiservers, a balancer and clients."""

    def __init__(self, certificates: Path) -> None:
        self.certificates = certificates
        self.servers = [ApiServer(name) for name in "abc"]
        self.tls = client_context(ca_file=str(certificates / "ca.crt"))
        self.balancer: Balancer

    async def start(self, monkeypatch: pytest.MonkeyPatch) -> None:
        backends = [await server.start(self.certificates) for server in self.servers]
        self.balancer = Balancer(backends, self.tls, check_interval_s=0.02, check_timeout_s=ANSWER_S)
        servers = {f"https://{address}": server for address, server in zip(backends, self.servers, strict=True)}
        request = HttpsTransport.request

        async def request_or_hang(transport: HttpsTransport, method: str, path: str, **options: Any) -> Any:
            """Shortens only the checks that get no answer, so that a busy machine cannot make a healthy server fail."""
            server = servers.get(transport._server)
            if server is not None and server.hangs:
                assert options["timeout_s"] == ANSWER_S
                server.ready.clear()
                options["timeout_s"] = HANGING_S
            return await request(transport, method, path, **options)

        monkeypatch.setattr(HttpsTransport, "request", request_or_hang)
        await self.balancer.start("127.0.0.1", 0)
        await self.until(State.READY, State.READY, State.READY)

    async def until(self, *states: State) -> None:
        """Waits until the balancer has these states of the servers."""
        while tuple(backend.state for backend in self.balancer.backends) != states:
            self.balancer.changed.clear()
            await self.balancer.changed.wait()

    def client(self) -> HttpsTransport:
        return HttpsTransport(f"https://127.0.0.1:{self.balancer.port}", tls=self.tls)

    async def ask(self, path: str = "/") -> str:
        """Sends a request over a new connection."""
        client = self.client()
        try:
            return (await client.request("GET", path)).body.decode()
        finally:
            await client.close()

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[tuple[str, AsyncIterator[bytes]]]:
        """Returns the server of a watch, and the rest of its response."""
        client = self.client()
        try:
            async with client.stream("GET", "/watch") as reply:
                yield (await anext(reply.chunks)).decode(), reply.chunks
        finally:
            await client.close()

    async def close(self) -> None:
        await self.balancer.close()
        for server in self.servers:
            await server.stop()


def on_uvloop(main: Coroutine[None, None, None]) -> None:
    """Runs the test with uvloop, like the process does, since its transports differ from asyncio's."""
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(main)


def run(certificates: Path, test: Callable[[Play], Awaitable[None]]) -> None:
    async def main(monkeypatch: pytest.MonkeyPatch) -> None:
        play = Play(certificates)
        await play.start(monkeypatch)
        try:
            async with asyncio.timeout(60):
                await test(play)
        finally:
            await play.close()

    with pytest.MonkeyPatch.context() as monkeypatch:
        on_uvloop(main(monkeypatch))


def test_clients_are_distributed_over_all_apiservers(certificates: Path) -> None:
    async def test(play: Play) -> None:
        async with play.watching() as (first, _), play.watching() as (second, _), play.watching() as (third, _):
            assert {first, second, third} == {"a", "b", "c"}

    run(certificates, test)


def test_an_apiserver_without_connections_is_skipped_before_the_first_check(certificates: Path) -> None:
    async def test(play: Play) -> None:
        await play.servers[0].stop()
        assert {await play.ask() for _ in range(6)} == {"b", "c"}

    run(certificates, test)


def test_a_watch_can_continue_on_another_apiserver(
    certificates: Path,
) -> None:
    async def test(play: Play) -> None:
        async with play.watching() as (name, more):
            victim = next(server for server in play.servers if server.name == name)
            port = await victim.stop()
            with pytest.raises(TransportError):
                await anext(more)
        async with play.watching() as (other, _):
            assert other != name
        await victim.start(play.certificates, port)
        await play.until(State.READY, State.READY, State.READY)
        assert {await play.ask() for _ in range(6)} == {"a", "b", "c"}

    run(certificates, test)


def test_connections_to_an_apiserver_that_hangs_are_closed(certificates: Path) -> None:
    async def test(play: Play) -> None:
        async with play.watching() as (name, more):
            victim = next(server for server in play.servers if server.name == name)
            victim.hangs = True
            with pytest.raises(TransportError):
                await anext(more)
        assert name not in {await play.ask() for _ in range(6)}

    run(certificates, test)


def test_an_unready_apiserver_keeps_its_connections_but_gets_no_new_ones(certificates: Path) -> None:
    async def test(play: Play) -> None:
        async with play.watching() as (name, _):
            place = "abc".index(name)
            play.servers[place].says = 500
            await play.until(*(State.NOT_READY if at == place else State.READY for at in range(3)))
            assert name not in {await play.ask() for _ in range(6)}
            assert play.balancer.backends[place].connections == 1

    run(certificates, test)


def test_all_apiservers_are_tried_if_all_are_unhealthy(certificates: Path) -> None:
    async def test(play: Play) -> None:
        async with play.watching() as (name, _):
            for server in play.servers:
                server.hangs = True
            await play.until(State.GONE, State.GONE, State.GONE)
            assert play.balancer.problem() == "no apiserver is ready"
            assert await play.ask() in ("a", "b", "c")
            assert play.balancer.backends["abc".index(name)].connections >= 1

    run(certificates, test)


def test_connections_are_closed_at_once_if_no_apiserver_is_available(certificates: Path) -> None:
    async def test(play: Play) -> None:
        for server in play.servers:
            await server.stop()
        with pytest.raises(TransportError):
            await play.ask()
        assert sum(backend.connections for backend in play.balancer.backends) == 0

    run(certificates, test)


def test_an_apiserver_with_another_ca_is_not_ready(certificates: Path, tmp_path: Path) -> None:
    async def main() -> None:
        server = ApiServer("stranger")
        key = pki.make_key()
        stranger = pki.issue(pki.Spec("stranger", ca=True), key, None, datetime.now(UTC))
        (tmp_path / "ca.crt").write_bytes(pki.certificate_pem(stranger))
        balancer = Balancer(
            [await server.start(certificates)],
            client_context(ca_file=str(tmp_path / "ca.crt")),
            check_interval_s=0.01,
            check_timeout_s=ANSWER_S,
        )
        await balancer.start("127.0.0.1", 0)
        await balancer.changed.wait()
        assert balancer.backends[0].state is State.GONE
        await balancer.close()
        await server.stop()

    on_uvloop(main())


@asynccontextmanager
async def raw_play(
    serve_one: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]],
) -> AsyncIterator[Balancer]:
    """A balancer with one server without TLS, for tests with arbitrary data."""
    listener = await asyncio.start_server(serve_one, "127.0.0.1", 0)
    balancer = Balancer(
        [f"127.0.0.1:{listener.sockets[0].getsockname()[1]}"],
        client_context(),
        check_interval_s=60,
        check_timeout_s=ANSWER_S,
    )
    await balancer.start("127.0.0.1", 0)
    try:
        async with asyncio.timeout(60):
            yield balancer
    finally:
        await balancer.close()
        listener.close()
        await listener.wait_closed()


def test_all_data_arrives_after_a_half_close() -> None:
    sent = os.urandom(1 << 22)

    async def echo_at_the_end(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if received := await reader.read(-1):
            writer.write(received)
            await writer.drain()
        writer.close()

    async def main() -> None:
        async with raw_play(echo_at_the_end) as balancer:
            reader, writer = await asyncio.open_connection("127.0.0.1", balancer.port)
            writer.write(sent)
            writer.write_eof()
            assert await reader.read(-1) == sent
            writer.close()
            await writer.wait_closed()

    on_uvloop(main())


@pytest.mark.parametrize("loop", [uvloop.new_event_loop, asyncio.new_event_loop])
def test_data_that_arrives_before_the_server_is_connected_is_kept(
    monkeypatch: pytest.MonkeyPatch, loop: Callable[[], asyncio.AbstractEventLoop]
) -> None:
    """A TLS client sends data at once, and connecting to a server on a busy machine can be slow."""

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.read(-1))
        writer.close()

    async def main() -> None:
        async with raw_play(echo) as balancer:
            dial, release, asked = balancer._dial, asyncio.Event(), asyncio.Semaphore(0)

            async def slowly(backend: Backend) -> RelayEnd | None:
                asked.release()
                await release.wait()
                return await dial(backend)

            monkeypatch.setattr(balancer, "_dial", slowly)
            clients = []
            for number in range(20):
                reader, writer = await asyncio.open_connection("127.0.0.1", balancer.port)
                writer.write(b"hello %d" % number * 10_000)
                if number % 2:
                    writer.write_eof()
                clients.append((reader, writer))
                await asked.acquire()
            # After another client was served on the same event loop, the first client's data has arrived and would have
            # been read.
            for _ in range(3):
                _, probe = await asyncio.open_connection("127.0.0.1", balancer.port)
                await asked.acquire()
                probe.close()
            release.set()
            for number, (reader, writer) in enumerate(clients):
                if not number % 2:
                    writer.write_eof()
                assert await reader.read(-1) == b"hello %d" % number * 10_000
                writer.close()

    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(main())


def test_a_client_that_reads_no_data_stops_its_server() -> None:
    async def main() -> None:
        written, stuck, gone = 0, asyncio.Event(), asyncio.Event()

        async def flood(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            nonlocal written
            if await reader.read(1) != b"!":
                writer.close()
                return
            try:
                while True:
                    writer.write(b"x" * 65536)
                    written += 65536
                    try:
                        async with asyncio.timeout(0.5):
                            await writer.drain()
                    except TimeoutError:
                        stuck.set()
                        await reader.read(1)
                        return
            except ConnectionError:
                return
            finally:
                writer.close()
                gone.set()

        async with raw_play(flood) as balancer:
            _, writer = await asyncio.open_connection("127.0.0.1", balancer.port, limit=1024)
            writer.write(b"!")
            await stuck.wait()
            # The buffers of the sockets on both sides, and the limited buffers of the transports in between.
            assert written < 64 << 20
            writer.transport.abort()
            await gone.wait()

    on_uvloop(main())


@pytest.mark.parametrize(
    ("flags", "says"),
    [
        (["--backends=a:6443"], "--certificate-authority is required"),
        (["--certificate-authority=x", "--backends="], "at least one apiserver is needed"),
        (["--certificate-authority=x", "--backends=a"], "'a' is not of the form host:port"),
        (["--certificate-authority=x", "--backends=a:1,a:1"], "an apiserver is named twice"),
    ],
)
def test_invalid_flags_are_rejected(flags: list[str], says: str) -> None:
    with pytest.raises(FlagError) as refused:
        BalancerFlags.parse(flags)
    assert says in str(refused.value)
