"""Serves the paths that are not resources: discovery, OpenAPI, health, metrics, version."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from k8sfromscratch.api import errors
from k8sfromscratch.api.version import build_version
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry import health
from k8sfromscratch.components.apiserver.published.discovery import Discovery
from k8sfromscratch.components.apiserver.published.openapi_documents import OpenApiDocuments
from k8sfromscratch.components.apiserver.requests import responses
from k8sfromscratch.components.apiserver.requests.flow_control import FlowControl
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.core.identity.access import UserInfo

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

    from k8sfromscratch.components.apiserver.published.other_workers import OtherWorkers

_INDICATORS = "/metrics/slis"
_DUMPS = "/debug/api_priority_and_fairness/dump_"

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
        flow_control: FlowControl,
    ) -> None:
        """`registry` returns the current metrics. `handlers` contains the handlers of additional paths."""
        self._catalog, self._discovery, self._documents = catalog, discovery, documents
        self._health_checks, self._registry, self._handlers = health_checks, registry, handlers
        self._other_workers, self._flow_control = other_workers, flow_control
        self._passed: dict[tuple[str, str], bool] = {}
        """The last result of each health check in this process, by its name and endpoint."""
        self._results: Counter[tuple[str, str, str]] = Counter()

    async def respond(self, request: Request, user: UserInfo) -> Response:
        """Returns the response for a path. Raises NotFound, MethodNotAllowed."""
        path = request.path
        handler = self._handlers.get(path) or self._handlers.get(path.removesuffix("/"))
        if handler is not None:
            return await handler(request, user)
        if path.startswith(_DUMPS):
            from k8sfromscratch.components.apiserver.published import flow_dumps

            return flow_dumps.respond(self._flow_control, path.removeprefix(_DUMPS), request)
        first = path.split("/", 2)[1]
        if first not in ("", "api", "apis", "version", "healthz", "livez", "readyz", "metrics", "openapi"):
            raise errors.NotFound("the server could not find the requested resource")
        if first in ("metrics", "version") and path.rstrip("/") not in (f"/{first}", _INDICATORS):
            raise errors.NotFound("the server could not find the requested resource")
        if request.method not in ("GET", "HEAD"):
            raise errors.MethodNotAllowed("the server does not allow this method on the requested resource")
        if first in ("api", "apis"):
            return self._discovery.respond(request)
        if first == "openapi":
            return await self._documents.respond(request)
        if first == "version":
            return responses.indent(build_version())
        if path.rstrip("/") == _INDICATORS:
            return self._report_indicators()
        others = self._other_workers
        if first == "metrics":
            return health.metrics(self._registry() if others is None else await others.join_metrics(self._registry()))
        if first == "":
            return responses.indent({"paths": self._list_paths()})
        if others is None:
            checks = await self._health_checks(first)
        else:
            own, problem = await asyncio.gather(self._health_checks(first), others.find_problem(first))
            checks = {**own, "workers": lambda: problem}
        return health.report(request, {name: partial(self._count, name, first, each) for name, each in checks.items()})

    def _count(self, name: str, endpoint: str, check: health.Check) -> str | None:
        problem = check()
        self._passed[name, endpoint] = problem is None
        self._results[name, "success" if problem is None else "error", endpoint] += 1
        return problem

    def _report_indicators(self) -> Response:
        """Returns the results of the health checks as metrics (KEP-3466)."""
        text = "# TYPE kubernetes_healthcheck gauge\n"
        for (name, endpoint), has_passed in self._passed.items():
            text += f'kubernetes_healthcheck{{name="{name}",type="{endpoint}"}} {has_passed:d}\n'
        text += "# TYPE kubernetes_healthchecks_total counter\n"
        for (name, status, endpoint), count in self._results.items():
            text += f'kubernetes_healthchecks_total{{name="{name}",status="{status}",type="{endpoint}"}} {count}\n'
        return Response(200, text.encode(), health.METRICS_TYPE)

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
            _INDICATORS,
            "/openapi/v2",
            "/openapi/v3",
            "/readyz",
            "/version",
        ]
        return sorted({*fixed, *groups, *versions, *self._handlers})
