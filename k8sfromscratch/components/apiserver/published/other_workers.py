"""Reads the health and the metrics of the other processes of an apiserver with `--workers`.

    client ─► GET /readyz, /metrics ─► any worker ─► one Unix socket for each other worker ─► `answer`

A request is one line with the name of the endpoint. The response is JSON, and ends with the connection. The sockets are in a
folder that only the apiserver's user can open.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry
from prometheus_client.core import Metric

from k8sfromscratch.api import errors
from k8sfromscratch.component_base.telemetry.health import Check
from k8sfromscratch.component_base.telemetry.metric_source import register_source

TIMEOUT_S = 5.0
"""Longer than the check of the store, so that a worker can report its failure."""
_METRICS = "metrics"


class OtherWorkers:
    """The other workers, as the worker `number` of `count` sees them. The first one has the number 1."""

    def __init__(self, folder: Path, number: int, count: int) -> None:
        self._folder, self._number = folder, number
        self.numbers = [other for other in range(1, count + 1) if other != number]

    async def answer(
        self, checks: Callable[[str], Awaitable[Mapping[str, Check]]], registry: Callable[[], CollectorRegistry]
    ) -> asyncio.Server:
        """Starts the server from which the others read this worker's checks and metrics. Raises OSError."""

        async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with closing(writer), suppress(ConnectionError):
                endpoint = (await reader.readline()).decode().strip()
                if endpoint == _METRICS:
                    writer.write(json.dumps(_list_families(registry())).encode())
                else:
                    writer.write(json.dumps({name: run() for name, run in (await checks(endpoint)).items()}).encode())

        return await asyncio.start_unix_server(respond, self._folder / str(self._number))

    async def _read(self, number: int, endpoint: str) -> Any:
        """Returns a worker's response. Raises TimeoutError, and OSError if the worker does not run."""
        async with asyncio.timeout(TIMEOUT_S):
            reader, writer = await asyncio.open_unix_connection(self._folder / str(number))
            with closing(writer):
                writer.write(f"{endpoint}\n".encode())
                response = await reader.read()
        try:
            return json.loads(response)
        except ValueError as error:
            raise ConnectionResetError("the response is incomplete") from error

    async def find_problem(self, endpoint: str) -> str | None:
        """Returns the failed checks of all others as one text, or None. `endpoint` is `healthz`, `livez` or `readyz`."""
        try:
            results = await self._read_all(endpoint)
        except errors.ServiceUnavailable as error:
            return error.message
        failed = (
            f"worker {number}: {name}: {problem}"
            for number, checks in results.items()
            for name, problem in checks.items()
            if problem is not None
        )
        return "; ".join(failed) or None

    async def join_metrics(self, own: CollectorRegistry) -> CollectorRegistry:
        """Returns the series of all workers, each with the label `worker`. Raises ServiceUnavailable."""
        registry = CollectorRegistry()
        register_source(registry, _Joined({self._number: _list_families(own), **await self._read_all(_METRICS)}))
        return registry

    async def _read_all(self, endpoint: str) -> dict[int, Any]:
        reads = (self._read(number, endpoint) for number in self.numbers)
        results = dict(zip(self.numbers, await asyncio.gather(*reads, return_exceptions=True), strict=True))
        for number, result in results.items():
            if isinstance(result, TimeoutError):
                raise errors.ServiceUnavailable(f"worker {number} did not answer within {TIMEOUT_S:g} s")
            if isinstance(result, OSError):
                raise errors.ServiceUnavailable(f"worker {number} does not run")
            if isinstance(result, BaseException):
                raise result
        return results


def _list_families(registry: CollectorRegistry) -> list[Any]:
    """Returns (name, help, type, samples) for each metric. A sample is (name, labels, value)."""
    return [
        (family.name, family.documentation, family.type, [sample[:3] for sample in family.samples])
        for family in registry.collect()
    ]


class _Joined:
    def __init__(self, families: Mapping[int, list[Any]]) -> None:
        self._families = families

    def collect(self) -> Iterable[Metric]:
        joined: dict[str, Metric] = {}
        for number, families in sorted(self._families.items()):
            for name, documentation, kind, samples in families:
                family = joined.setdefault(name, Metric(name, documentation, kind))
                for sample_name, labels, value in samples:
                    family.add_sample(sample_name, {**labels, "worker": str(number)}, value)
        return joined.values()
