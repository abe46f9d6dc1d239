"""The revocation of a node ends its open watches, with real TLS connections."""

import asyncio
from contextlib import AsyncExitStack
from pathlib import Path

import aiohttp
import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS, SERVICES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import TransportError
from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.embedded.keys import Keys
from tests.support.cluster.apiserver.fixtures import ServeApi

WATCH = "/api/v1/namespaces/kube-public/services?watch=1"


def test_only_the_watches_of_the_revoked_node_end(api_server: ServeApi, tmp_path: Path) -> None:
    keys, env = Keys.ensure(tmp_path, "127.0.0.1", durable=False), Env()
    ca_file = keys.ca_files.cert_file
    authority = pki.Authority(pki.read_certificates(Path(ca_file))[0], pki.read_key(tmp_path / "ca.key"))

    def connect(node: str, port: int) -> HttpsTransport:
        key, file = pki.make_key(), tmp_path / node
        certificate = pki.issue(pki.Spec(f"system:node:{node}", ("system:nodes",)), key, authority, env.clock.now())
        file.write_bytes(pki.certificate_pem(certificate) + pki.key_pem(key))
        tls = client_context(ca_file=ca_file, files=TlsFiles(str(file), str(file)))
        return HttpsTransport(f"https://127.0.0.1:{port}", tls=tls)

    async def main() -> None:
        async with (
            api_server(env, client_cas=[authority.certificate]) as api,
            AsyncExitStack() as stack,
            asyncio.timeout(60),
        ):
            server = await serve(api.server.handle, host="127.0.0.1", port=0, tls=keys.server, client_ca_file=ca_file)
            stack.push_async_callback(server.close, 0)
            nodes = [connect(name, server.port) for name in ("gone", "stays")]
            for node in nodes:
                stack.push_async_callback(node.close)
            gone, stays = [await stack.enter_async_context(node.stream("GET", WATCH)) for node in nodes]
            websocket = await stack.enter_async_context(await nodes[0].open_websocket(WATCH))
            entries = {"gone": format_time(env.clock.now()), "stays": "2020-01-01T00:00:00Z"}
            await api.client.create(
                CONFIG_MAPS, {"metadata": {"name": "revoked-nodes"}, "data": entries}, namespace="kube-system"
            )
            with pytest.raises(TransportError):
                await anext(gone.chunks)
            assert (await websocket.receive()).type in (aiohttp.WSMsgType.CLOSED, aiohttp.WSMsgType.ERROR)
            service = {"metadata": {"name": "later"}, "spec": {"clusterIP": "None"}}
            await api.client.create(SERVICES, service, namespace="kube-public")
            assert b"later" in await anext(stays.chunks)

    asyncio.run(main())
