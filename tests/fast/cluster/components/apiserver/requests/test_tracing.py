"""Requests that a client records have the durations of their steps, and the collector receives them as spans."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import grpc.aio
import orjson
import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.span_exporter import SpanExporter
from k8sfromscratch.component_base.telemetry.tracing import SpanRecording
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.requests.tracer import RequestTracer
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration
from k8sfromscratch.core.telemetry.tracing.server_timing import parse_server_timing
from tests.support.cluster.apiserver.fixtures import Api

RunWithApi = Callable[[Callable[[Api], Awaitable[None]]], None]
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
SAMPLED = {"traceparent": f"00-{TRACE}-{SPAN}-01"}
FILE = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "TracingConfiguration"}


def test_a_recorded_write_has_its_steps(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        created = await api.request("POST", CONFIG_MAPS, api.config_map("a"), headers=SAMPLED)
        steps = parse_server_timing(created.headers["Server-Timing"])
        assert [step.name for step in steps] == ["authentication", "authorization", "admission", "admission", "etcd"]
        read = await api.request("GET", f"{CONFIG_MAPS}/a", headers=SAMPLED)
        assert [step.name for step in parse_server_timing(read.headers["Server-Timing"])] == [
            "authentication",
            "authorization",
        ]
        missing = await api.request("GET", f"{CONFIG_MAPS}/none", headers=SAMPLED)
        assert missing.status == 404 and "Server-Timing" in missing.headers

    with_api(test)


@pytest.mark.parametrize("header", [{}, {"traceparent": f"00-{TRACE}-{SPAN}-00"}, {"traceparent": "nonsense"}])
def test_other_requests_are_not_recorded(with_api: RunWithApi, header: dict[str, str]) -> None:
    async def test(api: Api) -> None:
        assert "Server-Timing" not in (await api.request("GET", CONFIG_MAPS, headers=header)).headers

    with_api(test)


def record(tracer: RequestTracer, headers: dict[str, str]) -> SpanRecording | None:
    request = Request("POST", CONFIG_MAPS, headers=headers)
    recording = tracer.begin(request)
    if recording is not None:
        recording.add("etcd", 0.0)
        tracer.end(recording, RequestInfo("create", CONFIG_MAPS, True, "", "v1", "configmaps"), Response(201))
    return recording


def test_the_collector_receives_spans_of_the_clients_trace() -> None:
    bodies: list[dict[str, Any]] = []

    async def collect(request: Request) -> Response:
        assert (request.method, request.path) == ("POST", "/v1/traces")
        bodies.append(orjson.loads(await request.read_body()))
        return Response(200, b"{}")

    async def main() -> None:
        server = await serve(collect, host="127.0.0.1", port=0)
        configuration = TracingConfiguration.parse({**FILE, "endpoint": f"127.0.0.1:{server.port}"})
        tracer = RequestTracer(Env(), configuration)
        assert tracer.exporter is not None
        record(tracer, SAMPLED)
        assert await tracer.exporter.flush()
        await server.close()

    asyncio.run(main())
    (resource,) = bodies[0]["resourceSpans"]
    assert resource["resource"]["attributes"] == [{"key": "service.name", "value": {"stringValue": "apiserver"}}]
    request, step = resource["scopeSpans"][0]["spans"]
    assert (request["name"], request["traceId"], request["parentSpanId"]) == ("create configmaps", TRACE, SPAN)
    assert (step["name"], step["traceId"], step["parentSpanId"]) == ("etcd", TRACE, request["spanId"])
    assert int(step["endTimeUnixNano"]) <= int(request["endTimeUnixNano"])


def test_the_sampling_rate_selects_requests_without_a_trace() -> None:
    for rate, expected in ((1_000_000, 50), (0, 0)):
        tracer = RequestTracer(Env(), TracingConfiguration.parse({**FILE, "samplingRatePerMillion": rate}))
        assert sum(record(tracer, {}) is not None for _ in range(50)) == expected


def test_spans_wait_for_a_collector_that_is_away() -> None:
    received = []

    async def collect(request: Request) -> Response:
        received.extend(orjson.loads(await request.read_body())["resourceSpans"][0]["scopeSpans"][0]["spans"])
        return Response(200, b"{}")

    async def main() -> None:
        server = await serve(collect, host="127.0.0.1", port=0)
        await server.close()
        tracer = RequestTracer(Env(), TracingConfiguration.parse({**FILE, "endpoint": f"127.0.0.1:{server.port}"}))
        assert isinstance(tracer.exporter, SpanExporter)
        record(tracer, SAMPLED)
        assert not await tracer.exporter.flush()
        server = await serve(collect, host="127.0.0.1", port=server.port)
        record(tracer, SAMPLED)
        assert await tracer.exporter.flush()
        await server.close()

    asyncio.run(main())
    assert [span["name"] for span in received] == ["create configmaps", "etcd"] * 2


def test_a_collectors_port_for_grpc_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        collector = grpc.aio.server()
        port = collector.add_insecure_port("127.0.0.1:0")
        await collector.start()
        tracer = RequestTracer(Env(), TracingConfiguration.parse({**FILE, "endpoint": f"127.0.0.1:{port}"}))
        assert tracer.exporter is not None
        record(tracer, SAMPLED)
        assert not await tracer.exporter.flush()
        await collector.stop(0)

    asyncio.run(main())
    assert "A collector receives HTTP at port 4318, and only gRPC at port 4317" in caplog.text


@pytest.mark.parametrize("version", ["v1", "v1beta1", "v1alpha1"])
def test_versions_of_the_configuration(version: str) -> None:
    file = {**FILE, "apiVersion": f"apiserver.config.k8s.io/{version}"}
    assert TracingConfiguration.parse(file).sampling_rate_per_million == 0


@pytest.mark.parametrize(
    ("endpoint", "url"),
    [
        ("localhost:4318", "http://localhost:4318/v1/traces"),
        ("https://collector.example", "https://collector.example/v1/traces"),
        ("https://collector.example/otlp/traces", "https://collector.example/otlp/traces"),
    ],
)
def test_the_endpoint_is_an_address_or_a_url(endpoint: str, url: str) -> None:
    assert TracingConfiguration.parse({**FILE, "endpoint": endpoint}).url == url


def test_a_wrong_configuration_names_the_field(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="samplingRatePerMillion"):
        TracingConfiguration.parse({**FILE, "samplingRatePerMillion": -1})
