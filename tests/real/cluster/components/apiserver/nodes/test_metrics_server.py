"""The separate server for metrics.k8s.io, with real TLS connections to an apiserver, a kubelet and its clients."""

import asyncio
import itertools
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import aiohttp
import pytest
import yaml

from k8sfromscratch.api.registry import NODES, PODS, SERVICE_ACCOUNTS, find_kind
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.components.apiserver.metrics_server import app
from k8sfromscratch.components.apiserver.metrics_server.config import MetricsServerFlags
from k8sfromscratch.components.apiserver.nodes import node_usage
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.embedded.keys import Keys
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.cluster.apiserver.fixtures import Api, ServeApi


def test_the_server_imports_no_package_that_the_image_lacks() -> None:
    missing = [name.rstrip("*") for name in yaml.safe_load((ROOT / "images/addons.yaml").read_text())["without"]]
    program = f"import sys; sys.modules.update(dict.fromkeys({missing})); import {app.__name__}"
    subprocess.run([sys.executable, "-c", program], check=True)


pytestmark = pytest.mark.default_objects

API = "/apis/metrics.k8s.io/v1beta1"
SAMPLES = """node_cpu_usage_seconds_total {seconds} {time_ms}
node_memory_working_set_bytes 2048 {time_ms}
container_cpu_usage_seconds_total{{namespace="default",pod="web",container="c"}} {seconds} {time_ms}
container_memory_working_set_bytes{{namespace="default",pod="web",container="c"}} 1024 {time_ms}
"""


def create_proxy(directory: Path, name: str) -> tuple[bytes, TlsFiles]:
    """Returns a new CA, and a client certificate of it."""
    now, ca_key, key, file = Env().clock.now(), pki.make_key(), pki.make_key(), directory / name
    authority = pki.issue(pki.Spec(name, usages=(), ca=True), ca_key, None, now)
    certificate = pki.issue(pki.Spec("front-proxy-client"), key, pki.Authority(authority, ca_key), now)
    file.write_bytes(pki.certificate_pem(certificate) + pki.key_pem(key))
    return pki.certificate_pem(authority), TlsFiles(str(file), str(file))


async def add_pod(api: Api, kubelet_port: int) -> None:
    status = {
        "conditions": [{"type": "Ready", "status": "True"}],
        "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet_port}},
    }
    await api.client.create(NODES, {"metadata": {"name": "n"}, "status": status})
    await api.client.create(SERVICE_ACCOUNTS, {"metadata": {"name": "default"}}, namespace="default")
    spec = {"nodeName": "n", "containers": [{"name": "c", "image": "i"}]}
    await api.client.create(PODS, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")


async def get(port: int, path: str, files: TlsFiles | None = None) -> tuple[int, Any]:
    """Returns the status and the body. The status is 0 if the connection fails."""
    context, headers = client_context(files=files, insecure=True), {"X-Remote-User": "admin"}
    try:
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"https://127.0.0.1:{port}{path}", ssl=context, headers=headers) as answer,
        ):
            return answer.status, await (answer.json() if path.startswith("/api") else answer.text())
    except aiohttp.ClientConnectionError:
        return 0, None


async def wait_for_success(port: int, path: str, files: TlsFiles | None = None) -> None:
    while (await get(port, path, files))[0] != 200:
        await asyncio.sleep(0.02)


@asynccontextmanager
async def running(api: Api, directory: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[int]:
    """Yields the port of a server that trusts the CA in the file `proxy-ca`, and has the rights of its manifest."""
    keys, readings = Keys.ensure(directory, "127.0.0.1", durable=False), itertools.count(1)
    (directory / "token").write_text("secret\n")

    async def answer_as_kubelet(request: Request) -> Response:
        if (request.path, request.headers.get("authorization")) != ("/metrics/resource", "Bearer secret"):
            return Response(401)
        number = next(readings)
        return Response(200, SAMPLES.format(seconds=number, time_ms=10_000 * number).encode())

    for manifest in yaml.safe_load_all(render("manifests/metrics-server.yaml.j2", image="i")):
        if manifest["kind"].startswith("ClusterRole"):
            await api.client.create(find_kind(manifest["apiVersion"], manifest["kind"]), manifest)
    account = UserInfo("system:serviceaccount:kube-system:metrics-api", ("system:authenticated",))
    client = Client(DirectTransport(api.server.handle, account))
    monkeypatch.setattr(app, "client_for_addon", lambda kubeconfig, user_agent: client)
    monkeypatch.setattr(app, "RELOAD_EVERY_S", 0.02)
    monkeypatch.setattr(node_usage, "FIRST_WINDOW_S", 0.0)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    flags = MetricsServerFlags(
        bind_address="127.0.0.1",
        secure_port=port,
        requestheader_client_ca_file=str(directory / "proxy-ca"),
        kubelet_certificate_authority=keys.ca_files.cert_file,
        kubelet_token_file=str(directory / "token"),
    )
    async with AsyncExitStack() as stack, asyncio.timeout(120):
        kubelet = await serve(answer_as_kubelet, host="127.0.0.1", port=0, tls=keys.server)
        stack.push_async_callback(kubelet.close, 0)
        await add_pod(api, kubelet.port)
        task = asyncio.create_task(app.run(flags, Env()))
        try:
            await wait_for_success(port, "/readyz")
            yield port
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


def test_only_the_apiserver_gets_the_usage_also_after_a_rotation(
    api_server: ServeApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, needs: Callable[..., None]
) -> None:
    needs("openssl")
    (old_ca, old), (new_ca, new) = (create_proxy(tmp_path, name) for name in ("old", "new"))
    (tmp_path / "proxy-ca").write_bytes(old_ca)

    async def main() -> None:
        async with api_server(Env()) as api, running(api, tmp_path, monkeypatch) as port:
            _, pod = await get(port, f"{API}/namespaces/default/pods/web", old)
            assert pod["containers"] == [{"name": "c", "usage": {"cpu": "100m", "memory": "1Ki"}}]
            assert [node["usage"]["memory"] for node in (await get(port, f"{API}/nodes", old))[1]["items"]] == ["2Ki"]
            assert [(await get(port, f"{API}/pods", files))[0] for files in (None, new)] == [401, 0]
            for path in ("/apis", "/apis/", "/api/v1/pods", "/apis/metrics.k8s.io/v2/pods"):
                assert (await get(port, path, old))[0] == 404

            (tmp_path / "next").write_bytes(new_ca)
            (tmp_path / "next").replace(tmp_path / "proxy-ca")
            await wait_for_success(port, API, new)
            assert (await get(port, API, old))[0] == 0

    asyncio.run(main())
