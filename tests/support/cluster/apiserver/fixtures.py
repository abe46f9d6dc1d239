"""Runs an apiserver in the process of the test, with a store in memory and virtual time.

It has the security and admission of `kfs up`. The fixtures omit the default roles, flow schemas, APIServices and the
Service `kubernetes`, unless the test has the mark `default_objects`.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

import orjson
import pytest

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.storage.interface import Storage
from tests.support.bare_apiserver import omit_default_objects
from tests.support.faults.virtual import run_virtual

_WAIT_MAX_S = 3600  # in virtual time: by then, a watch has sent all of its events


@dataclass
class Api:
    server: ApiServer
    client: Client
    storage: Storage

    async def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        user: UserInfo = LOOPBACK,
        headers: dict[str, str] | None = None,
        **query: str,
    ) -> Response:
        """Sends a request. `body` is bytes or a JSON value.

        Removes a trailing underscore from names of parameters (`continue_`).
        """
        raw = body if isinstance(body, bytes) else b"" if body is None else orjson.dumps(body)
        arguments = {name.rstrip("_"): [value] for name, value in query.items()}
        response = await self.server.handle(
            Request(
                method, path, arguments, {"content-type": "application/json", **(headers or {})}, raw, direct_user=user
            )
        )
        assert isinstance(response, Response)
        return response

    async def json(self, method: str, path: str, body: Any = None, *, status: int | None = None, **more: Any) -> Any:
        response = await self.request(method, path, body, **more)
        assert isinstance(response.body, bytes)
        if status is not None:
            assert response.status == status, response.body
        return orjson.loads(response.body)

    @asynccontextmanager
    async def watch(self, path: str, **query: str) -> AsyncIterator["Events"]:
        response = await self.request("GET", path, watch="true", **query)
        assert response.status == 200, response.body
        assert not isinstance(response.body, bytes)
        try:
            yield Events(response.body)
        finally:
            await response.body.aclose()  # type: ignore[attr-defined]

    def config_map(self, name: str, **data: str) -> dict[str, Any]:
        return {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name, "namespace": "default"},
            "data": data,
        }


class Events:
    """Reads the events of a watch one at a time, regardless of how they are divided into chunks."""

    def __init__(self, chunks: AsyncIterator[bytes]) -> None:
        self._chunks = chunks
        self._lines: list[bytes] = []

    async def next(self) -> dict[str, Any]:
        while not self._lines:
            self._lines += (await asyncio.wait_for(anext(self._chunks), _WAIT_MAX_S)).splitlines()
        return orjson.loads(self._lines.pop(0))

    async def take(self, count: int) -> list[tuple[str, str]]:
        """Returns (type, name) of the next events."""
        return [
            (event["type"], event["object"]["metadata"].get("name", ""))
            for event in [await self.next() for _ in range(count)]
        ]

    async def rest(self) -> list[dict[str, Any]]:
        """Returns all events until the server ends the stream."""
        lines = list(self._lines)
        async for chunk in self._chunks:
            lines += chunk.splitlines()
        return [orjson.loads(line) for line in lines]


RunWithApi = Callable[[Callable[[Api], Awaitable[None]]], None]
"""The fixture `with_api`."""
ServeApi = Callable[..., AbstractAsyncContextManager[Api]]
"""The fixture `api_server`."""


_KEY = pki.make_key()


@asynccontextmanager
async def serving(
    env: Env, storage: Storage | None = None, *, is_bare: bool = False, **options: Any
) -> AsyncIterator[Api]:
    """Runs an apiserver. `options` are those of `embedded`. A given storage remains open for another server.

    A bare server omits most default objects.
    """
    is_own = storage is None
    storage = LocalStorage.memory(env) if storage is None else storage
    server = embedded(storage, env, signing_key=_KEY, **options)
    if is_bare:
        omit_default_objects(server)
    await server.start()
    try:
        yield Api(server, Client(DirectTransport(server.handle, LOOPBACK)), storage)
    finally:
        await server.stop()
        if is_own:
            await storage.close()


@pytest.fixture
def api_server(request: pytest.FixtureRequest) -> ServeApi:
    """Returns `serving`: `async with api_server(env, storage, **options) as api`.

    It is for tests with several apiservers or with their own store.
    """
    return partial(serving, is_bare=request.node.get_closest_marker("default_objects") is None)


@pytest.fixture
def with_api(api_server: ServeApi) -> RunWithApi:
    """Runs an async test with a new apiserver that has the service account `default`."""

    def run(test: Callable[[Api], Awaitable[None]]) -> None:
        async def main(env: Env) -> None:
            async with api_server(env) as api:
                await api.json(
                    "POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}}, status=201
                )
                await test(api)

        run_virtual(main)

    return run
