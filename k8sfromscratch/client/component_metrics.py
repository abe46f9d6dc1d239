"""Metrics that all components serve: their process, their version, and their requests to the apiserver.

    register_component(registry)             process_…, go_goroutines, kubernetes_build_info
    measure_requests(registry, connect)      rest_client_…

Dashboards for Go programs show `go_goroutines`. The tasks of asyncio are the counterpart of goroutines: a growing number
shows that tasks do not end.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from k8sfromscratch.api.version import build_version
from k8sfromscratch.client.kubeconfig import Access, Connect
from k8sfromscratch.client.transport import Query, Reply, StreamReply, Transport
from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.component_base.telemetry.metric_source import register_source
from k8sfromscratch.component_base.telemetry.tracing import find_traceparent, measure

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry
    from prometheus_client.core import Metric

_DURATIONS_S = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
_NO_ANSWER = "<error>"
"""The label `code` of requests without a response."""


def register_component(registry: "CollectorRegistry") -> None:
    """Adds the metrics of the process and its version. A client must read them in the component's event loop."""
    from prometheus_client import Gauge, ProcessCollector

    ProcessCollector(registry=registry)
    Gauge("go_goroutines", "Tasks that exist. They are the counterpart of goroutines.", registry=registry).set_function(
        lambda: len(asyncio.all_tasks())
    )
    version = build_version()
    labels = {
        "build_date": version["buildDate"],
        "compiler": version["compiler"],
        "git_commit": version["gitCommit"],
        "git_tree_state": version["gitTreeState"],
        "git_version": version["gitVersion"],
        "go_version": version["goVersion"],
        "major": version["major"],
        "minor": version["minor"],
        "platform": version["platform"],
    }
    Gauge("kubernetes_build_info", "1 with the version as labels.", list(labels), registry=registry).labels(
        **labels
    ).set(1)


def measure_requests(registry: "CollectorRegistry", connect: Connect) -> Connect:
    """Returns a function like `connect`. Its transports count their requests."""
    metrics = ClientMetrics()
    register_source(registry, metrics)
    return lambda access: MeasuredTransport(connect(access), metrics, _read_host(access))


class ClientMetrics:
    """The requests of a component to the apiserver."""

    def __init__(self) -> None:
        self._counts: dict[tuple[str, str, str], int] = {}
        """The number of requests by status code, method and host."""
        self._durations: dict[tuple[str, str], FastHistogram] = {}
        """The durations by method and host."""

    def observe(self, method: str, host: str, code: str, duration_s: float | None) -> None:
        """Counts a request. `duration_s` is None for a stream."""
        labels = code, method, host
        self._counts[labels] = self._counts.get(labels, 0) + 1
        if duration_s is None:
            return
        durations = self._durations.get((method, host))
        if durations is None:
            durations = self._durations[method, host] = FastHistogram(_DURATIONS_S)
        durations.observe(duration_s)

    def collect(self) -> "Iterator[Metric]":
        from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily

        requests = CounterMetricFamily(
            "rest_client_requests",
            "Requests to the apiserver, by status code.",
            labels=["code", "method", "host"],
        )
        for labels, count in self._counts.items():
            requests.add_metric(labels, count)
        yield requests
        durations = HistogramMetricFamily(
            "rest_client_request_duration_seconds",
            "Time until the complete response of the apiserver. Watches are left out.",
            labels=["verb", "host"],
        )
        for names, histogram in self._durations.items():
            durations.add_metric(names, histogram.accumulate(), histogram.total)
        yield durations


class MeasuredTransport:
    """Sends requests through another transport and counts them."""

    def __init__(self, inner: Transport, metrics: ClientMetrics, host: str) -> None:
        self._inner, self._metrics, self._host = inner, metrics, host

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Query = (),
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        timeout_s: float = 60.0,
    ) -> Reply:
        loop, code = asyncio.get_running_loop(), _NO_ANSWER
        started_s = loop.time()
        if traceparent := find_traceparent():
            headers = {**(headers or {}), "traceparent": traceparent}
        try:
            with measure(f"HTTP {method}"):
                reply = await self._inner.request(
                    method, path, query=query, headers=headers, body=body, timeout_s=timeout_s
                )
            code = str(reply.status)
            return reply
        finally:
            self._metrics.observe(method, self._host, code, loop.time() - started_s)

    async def close(self) -> None:
        await self._inner.close()

    @asynccontextmanager
    async def stream(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> AsyncIterator[StreamReply]:
        code = _NO_ANSWER
        try:
            async with self._inner.stream(method, path, query=query, headers=headers, body=body) as reply:
                code = str(reply.status)
                self._metrics.observe(method, self._host, code, None)
                yield reply
        finally:
            if code == _NO_ANSWER:
                self._metrics.observe(method, self._host, code, None)


def _read_host(access: Access) -> str:
    return urlsplit(access.server).netloc
