"""Behavior of HTTPS connections: renewed credentials, and servers that do not respond."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.client import NotConnected, TransportError, https
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from tests.support.cluster.client.https import common_name


def play(
    story: Callable[[Server, list[Request]], Awaitable[None]], tls: TlsFiles | None = None, client_ca_file: str = ""
) -> None:
    seen: list[Request] = []

    async def handle(request: Request) -> Response:
        seen.append(request)
        if request.headers.get("authorization") == "Bearer expired":
            return Response(401)
        headers = {"Location": "/elsewhere", "Set-Cookie": "a=b"} if request.path == "/moved" else {}
        return Response(302 if headers else 200, b"{}", headers=headers)

    async def main() -> None:
        server = await serve(handle, host="127.0.0.1", port=0, tls=tls, client_ca_file=client_ca_file)
        try:
            await story(server, seen)
        finally:
            await server.close(0.1)

    asyncio.run(main())


def test_a_refused_connection_and_a_lost_one_raise_different_errors() -> None:
    async def story(server: Server, seen: list[Request]) -> None:
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            transport = HttpsTransport(f"http://127.0.0.1:{free.getsockname()[1]}")
            with pytest.raises(NotConnected):
                await transport.request("GET", "/")
            with pytest.raises(NotConnected):
                async with transport.stream("GET", "/"):
                    pass
            await transport.close()

        rude = await asyncio.start_server(lambda reader, writer: writer.close(), "127.0.0.1", 0)
        transport = HttpsTransport(f"http://127.0.0.1:{rude.sockets[0].getsockname()[1]}")
        with pytest.raises(TransportError) as caught:
            await transport.request("POST", "/", body=b"x")
        assert not isinstance(caught.value, NotConnected)
        await transport.close()
        rude.close()

    play(story)


def test_a_request_to_a_silent_server_times_out() -> None:
    async def main() -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:  # the kernel accepts the connection, but no program does
            transport = HttpsTransport(f"http://127.0.0.1:{silent.getsockname()[1]}")
            with pytest.raises(TransportError, match="Timeout"):
                await transport.request("GET", "/", timeout_s=0.05)
            await transport.close()

    asyncio.run(main())


def test_few_handshakes_run_at_once_and_a_lease_waits_for_none() -> None:
    """On an emulated master, the handshakes of 50 informers all timed out, and the leaders lost their leases."""
    lease = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler"
    accepted: asyncio.Queue[asyncio.StreamWriter] = asyncio.Queue()

    async def main() -> None:
        server = await asyncio.start_server(lambda _, writer: accepted.put_nowait(writer), "127.0.0.1", 0)
        transport = HttpsTransport(f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        requests = [asyncio.create_task(transport.request("GET", "/api")) for _ in range(50)]
        silent = [await accepted.get() for _ in range(https.HANDSHAKES_MAX)]
        renewal = asyncio.create_task(transport.request("GET", lease))
        (await accepted.get()).close()
        with pytest.raises(TransportError):
            await renewal
        assert accepted.empty()
        assert not any(request.done() for request in requests)
        for _ in requests:
            (silent.pop() if silent else await accepted.get()).close()
        results = await asyncio.gather(*requests, return_exceptions=True)
        assert all(isinstance(result, TransportError) for result in results)
        await transport.close()
        server.close()

    asyncio.run(asyncio.wait_for(main(), 60))


def test_connections_detect_a_dead_server(monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[socket.socket] = []
    inner = https._socket
    monkeypatch.setattr(https, "_socket", lambda address: made.append(inner(address)) or made[-1])

    async def story(server: Server, seen: list[Request]) -> None:
        transport = HttpsTransport(f"http://127.0.0.1:{server.port}")
        await transport.request("GET", "/")
        (sock,) = made
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1
        assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) == 15
        assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 30_000
        await transport.close()

    play(story)


def test_redirects_are_not_followed_and_cookies_are_not_kept() -> None:
    async def story(server: Server, seen: list[Request]) -> None:
        transport = HttpsTransport(f"http://127.0.0.1:{server.port}", token="secret")
        assert (await transport.request("GET", "/moved")).status == 302
        async with transport.stream("GET", "/moved") as reply:
            assert reply.status == 302
        assert [request.path for request in seen] == ["/moved", "/moved"] and all(
            "cookie" not in request.headers for request in seen
        )
        await transport.close()

    play(story)


def test_a_token_is_reloaded_and_kept_if_its_file_is_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(https, "REREAD_S", 0.0)
    token = tmp_path / "token"

    async def story(server: Server, seen: list[Request]) -> None:
        transport = HttpsTransport(f"http://127.0.0.1:{server.port}", token_file=str(token))
        with pytest.raises(TransportError, match="cannot be read"):
            await transport.request("GET", "/")
        for content in ("first\n", "second\n"):
            token.write_text(content)
            await transport.request("GET", "/")
        token.unlink()
        await transport.request("GET", "/")
        assert [request.headers["authorization"] for request in seen] == [
            "Bearer first",
            "Bearer second",
            "Bearer second",
        ]
        await transport.close()

    play(story)


def test_a_watch_with_a_rejected_token_lets_the_next_one_read_the_file(tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("expired")

    async def story(server: Server, seen: list[Request]) -> None:
        transport = HttpsTransport(f"http://127.0.0.1:{server.port}", token_file=str(token))
        for status in (401, 200):
            async with transport.stream("GET", "/") as reply:
                assert reply.status == status
            token.write_text("renewed")
        await transport.close()

    play(story)


def test_a_client_certificate_is_reloaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(https, "REREAD_S", 0.0)
    now = datetime.now(UTC)
    ca_key = pki.make_key()
    ca = pki.issue(pki.Spec("ca", usages=(), ca=True), ca_key, None, now)
    (tmp_path / "ca.crt").write_bytes(pki.certificate_pem(ca))

    def issue(file: str, name: str) -> TlsFiles:
        key = pki.make_key()
        certificate = pki.issue(
            pki.Spec(name, ip_addresses=("127.0.0.1",), usages=("server", "client")),
            key,
            pki.Authority(ca, ca_key),
            now,
        )
        (tmp_path / f"{file}.key").write_bytes(pki.key_pem(key))
        (tmp_path / f"{file}.crt").write_bytes(pki.certificate_pem(certificate))
        return TlsFiles(str(tmp_path / f"{file}.crt"), str(tmp_path / f"{file}.key"))

    served = issue("server", "server")
    issue("client", "before")

    async def story(server: Server, seen: list[Request]) -> None:
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
            "clusters": [
                {
                    "name": "k",
                    "cluster": {"server": f"https://127.0.0.1:{server.port}", "certificate-authority": "ca.crt"},
                }
            ],
            "users": [{"name": "u", "user": {"client-certificate": "client.crt", "client-key": "client.key"}}],
        }
        (tmp_path / "config").write_text(yaml.safe_dump(config))
        transport = transport_for(load_kubeconfig(tmp_path / "config"))
        await transport.request("GET", "/")
        issue("client", "after")
        await transport.request("GET", "/")  # uses the open connection and finds the new certificate
        await transport.request("GET", "/")
        assert (common_name(seen[0].peer_certificate), common_name(seen[2].peer_certificate)) == ("before", "after")
        await transport.close()

    play(story, served, str(tmp_path / "ca.crt"))


def test_a_callers_deadline_is_kept_if_it_expires_with_the_requests_own() -> None:
    """Simulates a pause of the process: both deadlines have passed when the event loop continues."""

    async def main() -> None:
        loop = asyncio.get_running_loop()
        both_over = loop.time() + 0.2

        async def pause(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            while loop.time() < both_over:
                pass
            with suppress(ConnectionError):
                await reader.read()
            writer.close()
            gone.set()

        gone = asyncio.Event()
        server = await asyncio.start_server(pause, "127.0.0.1", 0)
        transport = HttpsTransport(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        tries = 0
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.1):
                while tries < 3:
                    tries += 1
                    with suppress(TransportError):
                        await transport.request("GET", "/", timeout_s=0.1)
        await transport.close()
        await gone.wait()
        server.close()
        assert tries == 1

    asyncio.run(main())
