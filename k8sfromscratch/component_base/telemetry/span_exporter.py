"""Sends spans to an OpenTelemetry collector, by HTTP in JSON.

Requests do not wait for the collector. If it does not answer, the exporter keeps the latest spans and tries again with the
next ones.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Iterable

import orjson

from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.core.telemetry.tracing.otlp import Span, build_export

log = logging.getLogger(__name__)

QUEUE_MAX = 2048
"""The number of spans that wait. OpenTelemetry's libraries have the same limit."""
EVERY_S = 1.0
TIMEOUT_S = 10.0


class SpanExporter:
    def __init__(self, url: str) -> None:
        self._url = url
        self._tls = create_default_context() if url.startswith("https:") else True
        self._queue: deque[Span] = deque(maxlen=QUEUE_MAX)
        self._is_failing = False

    def add(self, spans: Iterable[Span]) -> None:
        self._queue.extend(spans)

    async def run(self) -> None:
        """Sends the spans regularly until canceled."""
        while True:
            await asyncio.sleep(EVERY_S)
            await self.flush()

    async def flush(self) -> bool:
        """Sends all waiting spans. Returns false, and keeps the spans, if the collector has not accepted them."""
        import aiohttp
        from yarl import URL

        if not self._queue:
            return True
        spans = list(self._queue)
        self._queue.clear()
        problem = ""
        try:
            async with (
                asyncio.timeout(TIMEOUT_S),
                aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=None)) as session,
                session.post(
                    self._url,
                    data=orjson.dumps(build_export(spans)),
                    headers={"Content-Type": "application/json"},
                    ssl=self._tls,
                ) as response,
            ):
                if response.status >= 300:
                    problem = f"status {response.status}: {(await response.content.read(200)).decode(errors='replace')}"
        except aiohttp.ClientResponseError:
            problem = "the answer is not HTTP/1.1. A collector receives HTTP at port 4318, and only gRPC at port 4317"
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            problem = str(error) or type(error).__name__
        if problem:
            name = URL(self._url).with_user(None)  # without a password
            log.log(logging.DEBUG if self._is_failing else logging.WARNING, "no spans for %s: %s", name, problem)
            self._is_failing = True
            self._queue = deque([*spans, *self._queue], maxlen=QUEUE_MAX)
            return False
        self._is_failing = False
        return True
