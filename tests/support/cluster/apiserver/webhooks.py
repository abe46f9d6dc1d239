"""Helpers that several tests share. Subject: apiserver, webhooks."""

import asyncio
import base64
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.clock import Env, SystemClock
from k8sfromscratch.component_base.http.messages import Request, Response
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.fakes.tls_server import TlsServer, tls_server

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


EVERYTHING = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}
WRITTEN = {"operations": ["CREATE", "UPDATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}


Answer = Callable[[dict[str, Any]], dict[str, Any]]


class Hooks:
    """Webhooks by path. Each one is a function that returns the response to a review's request."""

    def __init__(self) -> None:
        self.answers: dict[str, Answer] = {}
        self.requests: list[tuple[str, dict[str, Any]]] = []
        self.raw: Callable[[Request], Awaitable[Response]] | None = None

    async def handle(self, request: Request) -> Response:
        if self.raw is not None:
            return await self.raw(request)
        review = orjson.loads(await request.read_body())
        self.requests.append((request.path, review["request"]))
        response = {"uid": review["request"]["uid"], "allowed": True, **self.answers[request.path](review["request"])}
        return Response(
            200, orjson.dumps({"apiVersion": review["apiVersion"], "kind": "AdmissionReview", "response": response})
        )

    def paths(self) -> list[str]:
        return [path for path, _ in self.requests]


class Setting:
    def __init__(self, api: Api, hooks: Hooks, server: TlsServer) -> None:
        self.api, self.hooks, self.server = api, hooks, server

    async def configure(self, kind: str, name: str, *webhooks: dict[str, Any], status: int = 201) -> Any:
        path = f"/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations"
        created = await self.api.json(
            "POST", path, {"metadata": {"name": name}, "webhooks": list(webhooks)}, status=status
        )
        await self.api.server.feed.caught_up()
        return created

    def webhook(self, path: str, answer: Answer = lambda request: {}, **more: Any) -> dict[str, Any]:
        self.hooks.answers[f"/{path}"] = answer
        return {
            "name": f"{path}.example.com",
            "clientConfig": {"url": f"{self.server.url}/{path}", "caBundle": self.server.ca_bundle},
            "rules": [WRITTEN],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            **more,
        }

    async def create(self, name: str = "a", status: int = 201, **more: Any) -> Any:
        return await self.api.json("POST", CONFIG_MAPS, self.api.config_map(name, k="v"), status=status, **more)


@pytest.fixture
def setting(api_server: ServeApi, tmp_path: Path) -> Callable[[Callable[[Setting], Awaitable[None]]], None]:
    @asynccontextmanager
    async def serve_setting() -> AsyncIterator[Setting]:
        async with AsyncExitStack() as stack:
            hooks = Hooks()
            server = await stack.enter_async_context(tls_server(hooks.handle, tmp_path / "hooks"))
            api = await stack.enter_async_context(api_server(Env(SystemClock(), random.Random(1))))
            await api.json(
                "POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}}, status=201
            )
            yield Setting(api, hooks, server)

    def run(test: Callable[[Setting], Awaitable[None]]) -> None:
        async def main() -> None:
            async with asyncio.timeout(60), serve_setting() as setting:
                await test(setting)

        asyncio.run(main())

    return run


def patching(*operations: dict[str, Any]) -> dict[str, Any]:
    return {"patchType": "JSONPatch", "patch": base64.b64encode(orjson.dumps(list(operations))).decode()}


def adds(key: str, value: str) -> Answer:
    return lambda request: patching({"op": "add", "path": f"/data/{key}", "value": value})


def test_mutating_webhooks_run_one_after_another_by_name(setting: Any) -> None:
    async def test(s: Setting) -> None:
        await s.configure(
            "mutating",
            "b",
            s.webhook("third", lambda request: patching({"op": "copy", "from": "/data/one", "path": "/data/three"})),
        )
        await s.configure("mutating", "a", s.webhook("first", adds("one", "1")), s.webhook("second", adds("two", "2")))
        await s.configure("validating", "v", s.webhook("last"))
        created = await s.create()
        assert created["data"] == {"k": "v", "one": "1", "two": "2", "three": "1"}
        assert s.hooks.paths() == ["/first", "/second", "/third", "/last"]
        assert s.hooks.requests[-1][1]["object"]["data"] == created["data"]
        assert (await s.api.json("GET", f"{CONFIG_MAPS}/a"))["data"] == created["data"]

    setting(test)
