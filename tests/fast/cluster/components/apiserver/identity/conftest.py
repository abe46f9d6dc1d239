"""Runs an apiserver with authentication and authorization, and sends it requests like those of a client."""

import random
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qs

import orjson
import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.client import Client
from k8sfromscratch.client.direct import DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls.pki import make_key
from k8sfromscratch.components.apiserver.admission.decisions.chain import Chain
from k8sfromscratch.components.apiserver.admission.decisions.plugins.noderestriction import NodeRestriction
from k8sfromscratch.components.apiserver.admission.decisions.plugins.serviceaccount import ServiceAccount
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.identity.security import Security, embedded
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import UserInfo

SIGNING_KEY = make_key("ec")
TOKENS = {
    "root": UserInfo("root", ("system:masters", "system:authenticated")),
    "ann": UserInfo("ann", ("devs", "system:authenticated"), "7"),
}


class StoppedClock:
    """A clock that the test advances."""

    def __init__(self) -> None:
        self.moment = datetime(2026, 1, 1, tzinfo=UTC)

    def now(self) -> datetime:
        return self.moment

    def monotonic(self) -> float:
        return self.moment.timestamp()

    def boottime(self) -> float:
        return self.monotonic()

    def advance(self, seconds: float) -> None:
        self.moment += timedelta(seconds=seconds)


@dataclass
class Cluster:
    server: ApiServer
    security: Security
    clock: StoppedClock
    root: Client

    async def send(
        self,
        method: str,
        path: str,
        body: Object | None = None,
        *,
        token: str = "",
        headers: dict[str, str] | None = None,
    ) -> tuple[int, Any]:
        """Returns the status and the decoded body.

        The apiserver reads permissions from its watch cache. This first waits until the cache contains all earlier
        writes.
        """
        await self.server.feed.caught_up()
        route, _, query = path.partition("?")
        sent = {"authorization": f"Bearer {token}"} if token else {}
        request = Request(
            method,
            route,
            parse_qs(query),
            {**sent, **(headers or {})},
            orjson.dumps(body) if body is not None else b"",
            raw_path=path,
        )
        if body is not None:
            request.headers = {"content-type": "application/json", **request.headers}
        response = await self.server.handle(request)
        assert isinstance(response, Response) and isinstance(response.body, bytes)
        return response.status, orjson.loads(response.body) if response.body else None

    async def create(self, api_version: str, kind: str, name: str, namespace: str | None = None, **rest: Any) -> Object:
        resource = next(r for r in RESOURCES if r.api_version == api_version and r.kind == kind)
        metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
        return await self.root.create(resource, {"apiVersion": api_version, "kind": kind, "metadata": metadata, **rest})


@pytest.fixture
def cluster() -> Callable[[], AbstractAsyncContextManager[Cluster]]:
    @asynccontextmanager
    async def running() -> AsyncIterator[Cluster]:
        clock = StoppedClock()
        env = Env(clock, random.Random(1))
        security = embedded(env, SIGNING_KEY, tokens=TOKENS, address="127.0.0.1:6443")
        options = ApiServerOptions(
            authenticator=security.authenticator,
            authorizer=security.authorizer,
            admission=Chain([ServiceAccount(lambda: "abcde"), NodeRestriction(), *security.plugins]),
            routes=security.routes,
            paths=security.paths,
            hooks=(*bootstrap.HOOKS, bootstrap.ROLES_HOOK, *security.hooks),
        )
        storage = LocalStorage.memory(env)
        server = ApiServer(storage, env, options)
        await server.start()
        try:
            yield Cluster(server, security, clock, Client(DirectTransport(server.handle, TOKENS["root"])))
        finally:
            await server.stop()
            await storage.close()

    return running
