"""Clients and servers on the network of a virtual event loop."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import TypeVar

import aiohttp
import pytest

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.component_base.virtual_time.network import NetworkedLoop

T = TypeVar("T")


def run(main: Callable[[], Awaitable[T]], seed: int = 0) -> T:
    async def call() -> T:
        return await main()

    with asyncio.Runner(loop_factory=lambda: NetworkedLoop(seed)) as runner:
        return runner.run(call())


@pytest.fixture(scope="module")
def tls(tmp_path_factory: pytest.TempPathFactory) -> TlsFiles:
    folder, key = tmp_path_factory.mktemp("tls"), pki.make_key()
    spec = pki.Spec("server", (), ("localhost",), ("127.0.0.1",), ("server",))
    certificate = pki.issue(spec, key, None, datetime.now(UTC))
    (folder / "crt").write_bytes(pki.certificate_pem(certificate))
    (folder / "key").write_bytes(pki.key_pem(key))
    return TlsFiles(str(folder / "crt"), str(folder / "key"))


def test_data_arrives_in_its_order_after_a_latency() -> None:
    sent = b"".join(number.to_bytes(4, "big") for number in range(20_000))

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(1000):
            writer.write(data)
        writer.close()

    async def main() -> tuple[bytes, float]:
        server = await asyncio.start_server(echo, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.sockets[0].getsockname()[1])
        for start in range(0, len(sent), 700):
            writer.write(sent[start : start + 700])
        writer.write_eof()
        received = await reader.read()
        writer.close()
        return received, asyncio.get_running_loop().time()

    received, duration_s = run(main)
    assert received == sent
    assert 0 < duration_s < 1


def test_clients_of_http_and_tls_work_unchanged(tls: TlsFiles) -> None:
    async def handle(request: Request) -> Response:
        return Response(200, request.body * 1000, "text/plain")

    async def main() -> list[bytes]:
        server = await serve(handle, host="127.0.0.1", port=0, tls=tls)
        async with aiohttp.ClientSession() as session:
            context = ssl.create_default_context(cafile=tls.cert_file)
            url = f"https://127.0.0.1:{server.port}/"

            async def post(body: bytes) -> bytes:
                async with session.post(url, data=body, ssl=context) as reply:
                    return await reply.read()

            answers = await asyncio.gather(*(post(body) for body in (b"a", b"bc", b"d" * 1000)))
        await server.close()
        return answers

    assert run(main) == [b"a" * 1000, b"bc" * 1000, b"d" * 1_000_000]


def test_a_refused_connection_and_an_aborted_one_are_errors() -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.transport.abort()

    async def main() -> None:
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", 1)
        server = await asyncio.start_server(hang_up, "127.0.0.1", 0)
        reader, _ = await asyncio.open_connection("127.0.0.1", server.sockets[0].getsockname()[1])
        with pytest.raises(ConnectionResetError):
            await reader.read()

    run(main)


def test_the_seed_determines_which_message_arrives_first() -> None:
    async def main() -> str:
        arrived: list[bytes] = []

        async def receive(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            arrived.append(await reader.read(1))
            writer.close()

        async def send(data: bytes) -> None:
            _, writer = await asyncio.open_connection("127.0.0.1", server.sockets[0].getsockname()[1])
            writer.write(data)
            writer.close()

        server = await asyncio.start_server(receive, "127.0.0.1", 0)
        await asyncio.gather(*(send(data) for data in (b"a", b"b", b"c")))
        await asyncio.sleep(1)
        return b"".join(arrived).decode()

    orders = [run(main, seed) for seed in range(20)]
    assert orders == [run(main, seed) for seed in range(20)]
    assert len(set(orders)) > 2


def test_functions_for_threads_run_immediately(tmp_path: Path) -> None:
    (tmp_path / "a").write_text("content")

    async def main() -> str:
        with pytest.raises(ZeroDivisionError):
            await asyncio.to_thread(lambda: 1 // 0)
        return await asyncio.to_thread((tmp_path / "a").read_text)

    assert run(main) == "content"
