"""Kubeconfigs with credential plugins, proxies and other names of the server. The plugins are real programs."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.client import TransportError
from k8sfromscratch.client.credential_plugin import GROUP, CredentialPluginError
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from tests.support.cluster.client.credential_plugin import Plugin, plugin, write_kubeconfig
from tests.support.cluster.client.https import common_name

__all__ = ["plugin"]


def play(
    story: Callable[[int, list[Request]], Awaitable[None]], tls: TlsFiles | None = None, client_ca_file: str = ""
) -> None:
    """Runs a server that rejects the token `revoked`. The story gets its port and its requests."""
    seen: list[Request] = []

    async def handle(request: Request) -> Response:
        seen.append(request)
        return Response(401 if request.headers.get("authorization") == "Bearer revoked" else 200)

    async def main() -> None:
        server = await serve(handle, host="127.0.0.1", port=0, tls=tls, client_ca_file=client_ca_file)
        try:
            await story(server.port, seen)
        finally:
            await server.close(0.1)

    asyncio.run(main())


def list_tokens(seen: list[Request]) -> list[str]:
    return [request.headers["authorization"].removeprefix("Bearer ") for request in seen]


def test_a_token_is_kept_until_it_expires_or_is_rejected(tmp_path: Path, plugin: Plugin) -> None:
    async def story(port: int, seen: list[Request]) -> None:
        transport = transport_for(load_kubeconfig(write_kubeconfig(tmp_path, f"http://127.0.0.1:{port}")))
        in_an_hour, expired = datetime.now(UTC) + timedelta(hours=1), datetime.now(UTC) - timedelta(hours=1)
        plugin.issue(token="brief", expirationTimestamp=expired.isoformat())
        await transport.request("GET", "/")
        plugin.issue(token="revoked", expirationTimestamp=in_an_hour.isoformat())
        await asyncio.gather(*(transport.request("GET", "/") for _ in range(3)))
        plugin.issue(token="lasting")
        for _ in range(3):
            async with transport.stream("GET", "/"):
                pass
        assert list_tokens(seen) == ["brief", *["revoked"] * 3, *["lasting"] * 3]
        assert len(plugin.calls) == 3
        await transport.close()

    play(story)


def issue_certificate(folder: Path, name: str, authority: pki.Authority, **names: Any) -> TlsFiles:
    key = pki.make_key()
    spec = pki.Spec(name, usages=("server", "client"), **names)
    files = TlsFiles(str(folder / f"{name}.crt"), str(folder / f"{name}.key"))
    Path(files.cert_file).write_bytes(pki.certificate_pem(pki.issue(spec, key, authority, datetime.now(UTC))))
    Path(files.key_file).write_bytes(pki.key_pem(key))
    return files


@pytest.fixture
def authority(tmp_path: Path) -> pki.Authority:
    key = pki.make_key()
    certificate = pki.issue(pki.Spec("ca", usages=(), ca=True), key, None, datetime.now(UTC))
    (tmp_path / "ca.crt").write_bytes(pki.certificate_pem(certificate))
    return pki.Authority(certificate, key)


def test_a_certificate_is_replaced(tmp_path: Path, plugin: Plugin, authority: pki.Authority) -> None:
    async def story(port: int, seen: list[Request]) -> None:
        cluster = {"certificate-authority": "ca.crt"}
        file = write_kubeconfig(tmp_path, f"https://127.0.0.1:{port}", cluster=cluster)
        transport = transport_for(load_kubeconfig(file))
        for name in ("ann", "bob"):
            files = issue_certificate(tmp_path, name, authority)
            certificate, key = Path(files.cert_file).read_text(), Path(files.key_file).read_text()
            expired = (datetime.now(UTC) - timedelta(hours=1)).isoformat()
            plugin.issue(clientCertificateData=certificate, clientKeyData=key, expirationTimestamp=expired)
            await transport.request("GET", "/")
        assert [common_name(request.peer_certificate) for request in seen] == ["ann", "bob"]
        await transport.close()

    play(story, issue_certificate(tmp_path, "server", authority, ip_addresses=("127.0.0.1",)), str(tmp_path / "ca.crt"))


def test_the_plugin_receives_its_settings_and_the_cluster(tmp_path: Path, plugin: Plugin) -> None:
    async def story(port: int, seen: list[Request]) -> None:
        server = f"http://127.0.0.1:{port}"
        plugin.issue("v1beta1", token="t")
        extension = {"name": f"{GROUP}/exec", "extension": {"audience": "a"}}
        file = write_kubeconfig(
            tmp_path,
            server,
            cluster={"extensions": [extension, {"name": "other", "extension": {}}]},
            apiVersion=f"{GROUP}/v1beta1",
            interactiveMode=None,
            provideClusterInfo=True,
            args=["get-token", "--user=ann"],
            env=[{"name": "MODE", "value": "test"}],
        )
        transport = transport_for(load_kubeconfig(file))
        await transport.request("GET", "/")
        await transport.close()
        (call,) = plugin.calls
        assert call["spec"]["cluster"] == {"server": server, "config": {"audience": "a"}}
        assert Path(f"{plugin.program}.arguments").read_text() == "test get-token --user=ann\n"

    play(story)


@pytest.mark.parametrize(
    ("settings", "answer", "reason"),
    [
        ({"command": "kfs-none", "installHint": "Install it.\n"}, "", "cannot be started: No such file.*Install it\\."),
        ({"command": "false", "installHint": "Sign in."}, "", "failed with exit code 1. Sign in."),
        ({"interactiveMode": "Always"}, "", "needs a terminal"),
        ({}, "secret", "its output is no ExecCredential"),
        ({}, f'{{"apiVersion": "{GROUP}/v1beta1", "kind": "ExecCredential"}}', "it returned .*/v1beta1 ExecCred"),
        ({}, f'{{"apiVersion": "{GROUP}/v1", "kind": "ExecCredential"}}', "no status"),
        ({}, f'{{"apiVersion": "{GROUP}/v1", "kind": "ExecCredential", "status": {{"a": 1}}}}', "neither a token nor"),
    ],
)
def test_failures_are_explained(tmp_path: Path, plugin: Plugin, settings: Any, answer: str, reason: str) -> None:
    Path(f"{plugin.program}.answer").write_text(answer)

    async def story(port: int, seen: list[Request]) -> None:
        transport = transport_for(load_kubeconfig(write_kubeconfig(tmp_path, f"http://127.0.0.1:{port}", **settings)))
        with pytest.raises(CredentialPluginError, match=reason) as caught:
            await transport.request("GET", "/")
        assert "secret" not in str(caught.value) and seen == []
        await transport.close()

    play(story)


def test_the_name_in_the_certificate_can_differ_from_the_servers_address(
    tmp_path: Path, authority: pki.Authority
) -> None:
    async def story(port: int, seen: list[Request]) -> None:
        server, user, cluster = f"https://127.0.0.1:{port}", {"token": "t"}, {"certificate-authority": "ca.crt"}
        wrong = transport_for(load_kubeconfig(write_kubeconfig(tmp_path, server, user=user, cluster=cluster)))
        with pytest.raises(TransportError, match="certificate"):
            await wrong.request("GET", "/")
        cluster["tls-server-name"] = "kubernetes"
        transport = transport_for(load_kubeconfig(write_kubeconfig(tmp_path, server, user=user, cluster=cluster)))
        await transport.request("GET", "/")
        async with transport.stream("GET", "/"):
            pass
        assert len(seen) == 2
        await wrong.close()
        await transport.close()

    play(story, issue_certificate(tmp_path, "server", authority, dns_names=("kubernetes",)))


async def connect_to(targets: list[str], reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answers a CONNECT request (RFC 9110 §9.3.6), as an HTTP proxy does."""
    head = await reader.readuntil(b"\r\n\r\n")
    target = head.split()[1].decode()
    targets.append(target)
    host, _, port = target.rpartition(":")
    server_reader, server_writer = await asyncio.open_connection(host, int(port))
    writer.write(b"HTTP/1.1 200 OK\r\n\r\n")

    async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while data := await source.read(2**16):
                sink.write(data)
        sink.close()

    await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))


def test_requests_use_the_proxy_of_the_cluster(tmp_path: Path, authority: pki.Authority) -> None:
    async def story(port: int, seen: list[Request]) -> None:
        targets: list[str] = []
        proxy = await asyncio.start_server(partial(connect_to, targets), "127.0.0.1", 0)
        cluster = {
            "certificate-authority": "ca.crt",
            "proxy-url": f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}",
            "tls-server-name": "kubernetes",
        }
        file = write_kubeconfig(tmp_path, f"https://127.0.0.1:{port}", user={"token": "t"}, cluster=cluster)
        transport: HttpsTransport = transport_for(load_kubeconfig(file))
        assert (await transport.request("GET", "/")).status == 200
        assert targets == [f"127.0.0.1:{port}"] and list_tokens(seen) == ["t"]
        await transport.close()
        proxy.close()

    play(story, issue_certificate(tmp_path, "server", authority, dns_names=("kubernetes",)))
