"""Serves the paths that are not resources: discovery, OpenAPI, health, metrics, version."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING

from k8sfromscratch.api import errors
from k8sfromscratch.api.version import build_version
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry import health
from k8sfromscratch.components.apiserver.published.discovery import Discovery
from k8sfromscratch.components.apiserver.published.openapi_documents import OpenApiDocuments
from k8sfromscratch.components.apiserver.requests import responses
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.core.apiserver.authz.types import UserInfo

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

    from k8sfromscratch.components.apiserver.published.other_workers import OtherWorkers

PathHandler = Callable[[Request, UserInfo], Awaitable[Response]]


class Paths:
    def __init__(
        self,
        catalog: Catalog,
        discovery: Discovery,
        documents: OpenApiDocuments,
        health_checks: Callable[[str], Awaitable[Mapping[str, health.Check]]],
        registry: "Callable[[], CollectorRegistry]",
        handlers: Mapping[str, PathHandler],
        other_workers: "OtherWorkers | None",
    ) -> None:
        """`registry` returns the current metrics. `handlers` contains the handlers of additional paths."""
        self._catalog, self._discovery, self._documents = catalog, discovery, documents
        self._health_checks, self._registry, self._handlers = health_checks, registry, handlers
        self._other_workers = other_workers

    async def respond(self, request: Request, user: UserInfo) -> Response:
        """Returns the response for a path. Raises NotFound, MethodNotAllowed."""
        path = request.path
        handler = self._handlers.get(path)
        if handler is not None:
            return await handler(request, user)
        first = path.split("/", 2)[1]
        if first not in ("", "api", "apis", "version", "healthz", "livez", "readyz", "metrics", "openapi"):
            raise errors.NotFound("the server could not find the requested resource")
        if first in ("metrics", "version") and path.rstrip("/") != f"/{first}":
            raise errors.NotFound("the server could not find the requested resource")
        if request.method not in ("GET", "HEAD"):
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        if first in ("api", "apis"):
            return self._discovery.respond(request)
        if first == "openapi":
            return await self._documents.respond(request)
        if first == "version":
            return responses.indent(build_version())
        others = self._other_workers
        if first == "metrics":
            return health.metrics(self._registry() if others is None else await others.join_metrics(self._registry()))
        if first == "":
            return responses.indent({"paths": self._list_paths()})
        if others is None:
            return health.report(request, await self._health_checks(first))
        checks, problem = await asyncio.gather(self._health_checks(first), others.find_problem(first))
        return health.report(request, {**checks, "workers": lambda: problem})

    def _list_paths(self) -> list[str]:
        groups = {f"/apis/{served.resource.group}" for served in self._catalog if served.resource.group}
        versions = {f"/apis/{served.resource.api_version}" for served in self._catalog if served.resource.group}
        fixed = [
            "/api",
            "/api/v1",
            "/apis",
            "/healthz",
            "/livez",
            "/metrics",
            "/openapi/v2",
            "/openapi/v3",
            "/readyz",
            "/version",
        ]
        return sorted({*fixed, *groups, *versions, *self._handlers})
