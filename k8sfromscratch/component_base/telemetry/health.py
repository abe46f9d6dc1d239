"""Health endpoints (/healthz, /livez, /readyz) and /metrics that every component serves."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler, Request, Response

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

Check = Callable[[], str | None]
"""Returns None if the check passes, otherwise the problem."""

METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8"
"""Content type of Prometheus's text format. Clients in Go reject newer versions that they have not asked for."""

TASKS = "background-tasks"
"""Name of the check that every component has. It fails if a long-lived task has ended."""


def task_check(env: Env) -> dict[str, Check]:
    return {TASKS: lambda: "; ".join(env.failures.values()) or None}


PATHS = ("/healthz", "/livez", "/readyz")


def report(request: Request, checks: Mapping[str, Check]) -> Response:
    """Answers one health endpoint. The body is `ok`, or one line for each check if a check fails or the query has
    `verbose`. `?exclude=NAME` skips a check. `/livez/NAME` runs only that check.
    """
    excluded = set(request.query.get("exclude", ()))
    _, _, single = request.path[1:].partition("/")
    if single:
        if single not in checks:
            return _text(404, f"there is no check {single!r}\n")
        problem = checks[single]()
        return _text(200, "ok") if problem is None else _text(500, f"internal server error: {problem}\n")
    lines, failed = [], False
    for name, check in checks.items():
        problem = None if name in excluded else check()
        failed |= problem is not None
        lines.append(
            f"[+]{name} {'excluded: ok' if name in excluded else 'ok'}"
            if problem is None
            else f"[-]{name} failed: {problem}"
        )
    endpoint = request.path.split("/")[1]
    if failed:
        return _text(500, "\n".join([*lines, f"{endpoint} check failed", ""]))
    return (
        _text(200, "\n".join([*lines, f"{endpoint} check passed", ""]))
        if "verbose" in request.query
        else _text(200, "ok")
    )


def metrics(registry: "CollectorRegistry") -> Response:
    from prometheus_client import generate_latest

    return Response(200, generate_latest(registry), METRICS_TYPE)


def health_handler(registry: "CollectorRegistry | None", checks: Mapping[str, Check]) -> Handler:
    """Returns the handler of a server that serves only health endpoints and metrics. Without a registry it serves no
    metrics.
    """

    async def handle(request: Request) -> Response:
        if request.method not in ("GET", "HEAD"):
            return _text(405, "only GET is allowed\n")
        if request.path == "/metrics" and registry is not None:
            return metrics(registry)
        if any(request.path == path or request.path.startswith(path + "/") for path in PATHS):
            return report(request, checks)
        return _text(404, "404 page not found\n")

    return handle


def _text(status: int, body: str) -> Response:
    return Response(status, body.encode(), "text/plain; charset=utf-8", {"X-Content-Type-Options": "nosniff"})
