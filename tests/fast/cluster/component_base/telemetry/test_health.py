import asyncio

from prometheus_client import CollectorRegistry, Counter

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry.health import health_handler


def asked(path: str, *, method: str = "GET", **query: str) -> tuple[int, str]:
    registry = CollectorRegistry()
    Counter("things_total", "things", registry=registry).inc(3)
    handler = health_handler(registry, {"ping": lambda: None, "disk": lambda: "it is full"})
    response = asyncio.run(handler(Request(method, path, {name: [value] for name, value in query.items()})))
    assert isinstance(response, Response) and isinstance(response.body, bytes)
    return response.status, response.body.decode()


def test_a_failing_check_is_named() -> None:
    assert asked("/readyz") == (500, "[+]ping ok\n[-]disk failed: it is full\nreadyz check failed\n")


def test_health_without_failures_in_short_and_verbose_form() -> None:
    assert asked("/livez", exclude="disk") == (200, "ok")
    assert asked("/livez", exclude="disk", verbose="") == (
        200,
        "[+]ping ok\n[+]disk excluded: ok\nlivez check passed\n",
    )


def test_a_single_check_by_name() -> None:
    assert asked("/healthz/ping") == (200, "ok")
    assert asked("/healthz/disk") == (500, "internal server error: it is full\n")
    assert asked("/healthz/none")[0] == 404


def test_metrics_are_those_of_the_components_registry() -> None:
    status, body = asked("/metrics")
    assert status == 200 and "things_total 3.0" in body and "python_info" not in body


def test_clients_in_go_accept_the_type_of_the_metrics() -> None:
    """expfmt.ResponseFormat of Prometheus's library knows only version 0.0.4 of the text format."""
    response = asyncio.run(health_handler(CollectorRegistry(), {})(Request("GET", "/metrics")))
    assert isinstance(response, Response) and response.content_type == "text/plain; version=0.0.4; charset=utf-8"


def test_other_methods_and_paths_are_rejected() -> None:
    assert asked("/")[0] == 404
    assert asked("/livez", method="POST")[0] == 405
