"""An apiserver with a small server in place of a kubelet or a pod."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs, unquote

import orjson

from k8sfromscratch.api.registry import NODES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.components.apiserver.store import keys
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.core.protocols.etcd.types import PutOp
from tests.support.bare_apiserver import omit_default_objects

ANN = UserInfo("ann", ("system:authenticated",))
MASTER = UserInfo("root", ("system:masters", "system:authenticated"))
POD = "/api/v1/namespaces/default/pods/web"


@dataclass
class Backend:
    """Replaces a kubelet or a server in a pod. Records requests and returns a fixed response."""

    seen: list[Request] = field(default_factory=list)
    answer: Response = field(default_factory=lambda: Response(200, b"answer", "text/plain"))

    async def handle(self, request: Request) -> Response | Upgrade:
        self.seen.append(request)
        return self.answer


@dataclass
class World:
    send: Callable[..., Awaitable[tuple[int, Any]]]
    client: Client
    kubelet: Backend
    kubelet_server: Server
    api_port: int
    store: Callable[[bytes, dict[str, Any]], Awaitable[None]]
    """Writes an object directly to the store."""

    async def pod(self, *containers: str, node: str = "n1", **status: Any) -> None:
        spec = {
            "containers": [{"name": name, "image": "i"} for name in containers or ("app",)],
            **({"nodeName": node} if node else {}),
        }
        made = await self.client.create(
            PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "default"}, "spec": spec}
        )
        if status:
            await self.client.update(PODS, {**made, "status": {**made["status"], **status}}, subresource="status")


@asynccontextmanager
async def world() -> AsyncIterator[World]:
    env, kubelet = Env(), Backend()
    kubelet_server = await serve(kubelet.handle, host="127.0.0.1", port=0)
    storage = LocalStorage.memory(env)
    server = embedded(
        storage, env, signing_key=pki.make_key(), tokens={"ann": ANN, "root": MASTER}, kubelets=Kubelets(None)
    )
    omit_default_objects(server)
    listener = await serve(server.handle, host="127.0.0.1", port=0)
    await server.start()
    client = Client(DirectTransport(server.handle, LOOPBACK))
    await client.create(
        SERVICE_ACCOUNTS,
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "default"}},
    )
    status = {
        "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet_server.port}},
    }
    for name, told in (("n1", status), ("mute", {})):
        made = await client.create(NODES, {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})
        await client.update(NODES, {**made, "status": told}, subresource="status")

    async def send(
        method: str, path: str, *, user: UserInfo = MASTER, body: bytes = b"", **headers: str
    ) -> tuple[int, Any]:
        route, _, query = path.partition("?")
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        request = Request(method, unquote(route), parse_qs(query), named, body, "192.0.2.9", path, None, user)
        response = await server.handle(request)
        if isinstance(response, Upgrade):
            return 101, None
        content = (
            response.body if isinstance(response.body, bytes) else b"".join([chunk async for chunk in response.body])
        )
        return response.status, orjson.loads(content) if response.content_type == "application/json" else content

    async def store(key: bytes, obj: dict[str, Any]) -> None:
        await storage.txn([], [PutOp(keys.ROOT + key, orjson.dumps(obj))])
        await server.feed.caught_up()

    try:
        yield World(send, client, kubelet, kubelet_server, listener.port, store)
    finally:
        await server.stop()
        await listener.close(grace_s=0)
        await kubelet_server.close(grace_s=0)
        await storage.close()


def run(story: Callable[[World], Awaitable[None]]) -> None:
    async def main() -> None:
        async with asyncio.timeout(30), world() as w:
            await story(w)

    asyncio.run(main())
