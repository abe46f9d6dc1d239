"""Operations of components become spans, which belong to the trace of their caller."""

import asyncio
from typing import Any

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry.traced_handler import TracedHandler
from k8sfromscratch.component_base.telemetry.tracing import Tracer, find_traceparent, measure
from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration
from k8sfromscratch.core.telemetry.tracing.otlp import Span

TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def create_tracer(rate: int) -> tuple[Tracer, list[Span]]:
    document: dict[str, Any] = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "TracingConfiguration"}
    tracer = Tracer("kubelet", Env(), TracingConfiguration.parse({**document, "samplingRatePerMillion": rate}))
    found: list[Span] = []
    tracer.exporter.add = found.extend  # instead of a collector
    return tracer, found


def test_a_task_that_outlives_its_operation_adds_no_steps() -> None:
    tracer, spans = create_tracer(1_000_000)

    async def probe(go: asyncio.Event) -> str:
        await go.wait()
        with measure("late"):
            return find_traceparent()

    async def main() -> None:
        go = asyncio.Event()
        with pytest.raises(OSError), tracer.trace("syncPod", {"k8s.pod.name": "web"}):
            task = asyncio.create_task(probe(go))
            await asyncio.sleep(0)
            with measure("RunPodSandbox"):
                assert find_traceparent().startswith("00-")
            raise OSError("disk full")
        go.set()
        assert await task == ""

    asyncio.run(main())
    operation, step = spans
    assert (operation.name, operation.error, operation.parent) == ("syncPod", "disk full", "")
    assert (step.name, step.parent, step.trace) == ("RunPodSandbox", operation.span, operation.trace)


def test_a_server_records_the_requests_that_its_caller_records() -> None:
    tracer, spans = create_tracer(0)

    async def answer(request: Request) -> Response:
        return Response(500 if find_traceparent() else 200)

    async def main() -> None:
        handler = TracedHandler(tracer, answer)
        assert (await handler.handle(Request("GET", "/pods"))).status == 200
        headers = {"traceparent": f"00-{TRACE}-{SPAN}-01"}
        assert (await handler.handle(Request("GET", "/pods", headers=headers))).status == 500

    asyncio.run(main())
    (request,) = spans
    assert (request.name, request.trace, request.parent, request.error) == ("GET /pods", TRACE, SPAN, "status 500")
