"""Helpers that several tests share. Subject: apiserver, aggregation."""

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.api.registry import API_SERVICES
from k8sfromscratch.component_base.clock import Env, SystemClock
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.fakes.extension_server import MetricsServer, api_service
from tests.support.fakes.tls_server import TlsServer, tls_server

SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
REMOTE = f"{SERVICES}/v1beta1.metrics.k8s.io"
NODES = "/apis/metrics.k8s.io/v1beta1/nodes"
WAIT_MAX_S = 30


class Setting:
    def __init__(self, api: Api, metrics: MetricsServer, server: TlsServer) -> None:
        self.api, self.metrics, self.server = api, metrics, server

    def requests_of(self, user: str) -> list[Request]:
        """Returns the requests of this user. The aggregator also sends requests, to check the server's availability."""
        return [request for request in self.metrics.requests if request.headers.get("x-remote-user") == user]

    async def service(self, **spec: Any) -> None:
        spec = spec or {"type": "ExternalName", "externalName": "localhost"}
        await self.api.json(
            "POST", "/api/v1/namespaces/default/services", {"metadata": {"name": "metrics"}, "spec": spec}, status=201
        )

    async def register(self, **spec: Any) -> Any:
        return await self.api.json(
            "POST",
            SERVICES,
            api_service("metrics", self.server.port, caBundle=self.server.ca_bundle, **spec),
            status=201,
        )

    async def condition(self, reason: str) -> dict[str, Any]:
        """Waits until the condition Available has this reason, and returns it."""
        async with asyncio.timeout(WAIT_MAX_S):
            while True:
                await self.api.server.feed.caught_up()
                seen = self.api.server.view.changes(API_SERVICES)
                found = await self.api.json("GET", REMOTE, status=200)
                for condition in (found.get("status") or {}).get("conditions") or ():
                    if condition["reason"] == reason:
                        return condition
                if self.api.server.view.changes(API_SERVICES) == seen:
                    await self.api.server.view.wait_for_change(API_SERVICES, WAIT_MAX_S)


@pytest.fixture
def setting(api_server: ServeApi, tmp_path: Path) -> Callable[[Callable[[Setting], Awaitable[None]]], None]:
    @asynccontextmanager
    async def serve_setting() -> AsyncIterator[Setting]:
        async with AsyncExitStack() as stack:
            metrics = MetricsServer()
            server = await stack.enter_async_context(
                tls_server(metrics.handle, tmp_path / "metrics", names=("metrics.default.svc",))
            )
            yield Setting(
                await stack.enter_async_context(api_server(Env(SystemClock(), random.Random(1)))), metrics, server
            )

    def run(test: Callable[[Setting], Awaitable[None]]) -> None:
        async def main() -> None:
            async with asyncio.timeout(60), serve_setting() as setting:
                await test(setting)

        asyncio.run(main())

    return run


def test_upgraded_connections_are_forwarded(setting: Any, tmp_path: Path) -> None:
    async def test(s: Setting) -> None:
        await s.service()
        await s.register()
        await s.condition("Passed")

        async def unprivileged(request: Request) -> Any:
            request.direct_user = UserInfo("ann", ("system:masters",))
            return await s.api.server.handle(request)

        front = await serve(unprivileged, host="127.0.0.1", port=0)
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", front.port)
            writer.write(
                f"GET {NODES}/n1/echo HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n".encode()
            )
            assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 101 ")
            writer.write(b"hello")
            assert await reader.readexactly(5) == b"hello"
            assert len(s.requests_of("ann")) == 1
            writer.close()
            reply = await unprivileged(Request("DELETE", NODES, {}, {"connection": "Upgrade", "upgrade": "h2c"}, b"{}"))
            assert [chunk async for chunk in reply.body]
            assert s.requests_of("ann")[-1].body == b"{}"
        finally:
            await front.close(0.1)

    setting(test)
