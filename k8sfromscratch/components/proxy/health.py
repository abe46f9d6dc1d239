"""The HTTP endpoints of kube-proxy.

    --healthz-bind-address    /livez      200 if the rules are up to date, otherwise 503
                              /healthz    also 503 if the node is about to be removed (KEP-3836)
                              /suspects   see `peers`
    --metrics-bind-address    /metrics, /proxyMode, and the plain health endpoints of all components

Load balancers request /healthz to select the nodes that receive traffic. Source of the JSON: pkg/proxy/healthcheck.
"""

from collections.abc import Callable, Iterable
from datetime import datetime

import orjson
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.telemetry.health import TASKS, health_handler, task_check

REMOVAL_TAINT = "ToBeDeletedByClusterAutoscaler"
_HEADERS = {"X-Content-Type-Options": "nosniff"}


class ProxyHealth:
    """The result of the last update of the rules. `versions` are their IP families, 4 or 6."""

    def __init__(self, env: Env, versions: Iterable[int], find_node: Callable[[], Object | None]) -> None:
        self._clock, self._versions, self._find_node = env.clock, tuple(versions), find_node
        self._checks = task_check(env)
        self.is_up_to_date = False
        self.updated_at: datetime | None = None
        """The time of the last successful update."""

    async def handle(self, request: Request) -> Response:
        """Answers /healthz and /livez."""
        if request.path not in ("/healthz", "/livez"):
            return Response(404, b"404 page not found\n", "text/plain; charset=utf-8", dict(_HEADERS))
        now = format_micro_time(self._clock.now())
        updated = "0001-01-01T00:00:00Z" if self.updated_at is None else format_micro_time(self.updated_at)
        of_rules = {"lastUpdated": updated, "healthy": self.is_up_to_date}
        body: Object = {**of_rules, "currentTime": now, "status": {f"IPv{each}": of_rules for each in self._versions}}
        if request.path == "/healthz":
            body["nodeEligible"] = _is_eligible(self._find_node())
        if is_healthy := self.is_up_to_date and not self._checks[TASKS]() and body.get("nodeEligible", True):
            body["lastUpdated"] = now  # clients of old releases take an old time for a failure
        return Response(200 if is_healthy else 503, orjson.dumps(body), headers=dict(_HEADERS))

    def build_metrics_handler(self, registry: CollectorRegistry, mode: str) -> Handler:
        checks = {"rules": lambda: None if self.is_up_to_date else "the last update of the rules failed"}
        common = health_handler(registry, {**checks, **self._checks})

        async def handle(request: Request) -> Response | Upgrade:
            if request.path == "/proxyMode":
                return Response(200, mode.encode(), "text/plain; charset=utf-8", dict(_HEADERS))
            return await common(request)

        return handle


def _is_eligible(node: Object | None) -> bool:
    if node is None or is_deleting(node):
        return False
    return all(taint["key"] != REMOVAL_TAINT for taint in spec_of(node).get("taints") or ())
