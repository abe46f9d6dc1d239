"""Sends batches to the store, until it accepts them."""

import asyncio
import logging
from collections.abc import Sequence

import aiohttp
import orjson
from prometheus_client import CollectorRegistry, Counter
from yarl import URL

from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.components.log_collector.decisions.formats import build_loki, build_otlp
from k8sfromscratch.components.log_collector.decisions.records import LogEntry, split_long_line
from k8sfromscratch.core.backoff import backoff_s

log = logging.getLogger(__name__)

TIMEOUT_S = 30.0
RETRY_FIRST_S, RETRY_MAX_S = 0.5, 30.0
REFUSALS = frozenset({400, 413, 422})
"""Status codes for requests whose records the store will never accept. All others can have a cause outside the records,
such as a wrong path or password, so the collector tries again.
"""
REQUEST_BYTES_MAX = 1024 * 1024
"""By default, Loki accepts 6 MiB at once and passes on 4 MiB, an OpenTelemetry collector accepts 20 MiB and its gRPC
receivers 4 MiB, and nginx in front of them accepts 1 MiB.
"""
OVERLOADS = frozenset({429, 500})
"""Loki also answers with these codes if a request exceeds its burst or its size of gRPC messages. It never accepts that
request, so the collector divides it after `OVERLOADS_MAX` such answers.
"""
OVERLOADS_MAX = 3
REPORT_S = 60.0
"""Shortest time between two reports of refused records.

The collector sends its own log too. A store that refuses everything also refuses the report, which leads to the next one.
"""


class Store:
    def __init__(self, url: str, registry: CollectorRegistry, *, is_otlp: bool) -> None:
        self._url, self._build = url, build_otlp if is_otlp else build_loki
        self._tls = create_default_context() if url.startswith("https:") else True
        self._name = str(URL(url).with_user(None))
        """The URL without its password. The log must not contain it, because it is sent too."""
        self._sent = Counter("log_collector_records", "Records that the store has accepted", registry=registry)
        self._refused = Counter(
            "log_collector_refused_records", "Records that the store does not accept", registry=registry
        )
        self.problem = ""
        """Why the store does not answer, or an empty string."""
        self._unreported, self._reason = 0, ""
        """The number of refused records that the log does not contain yet, and the last answer about them."""
        self._report_at_s = float("-inf")

    async def send(self, records: Sequence[LogEntry]) -> None:
        """Returns when the store has accepted the records, or has refused them for good.

        Loki refuses records that are older than its limit. To repeat them would stop all later ones. A store refuses a
        whole request because of one record, so a refused batch is divided until each refused record was alone in its
        request. For n records, this takes at most 2n - 1 requests. Loki stores the other records of a refused request,
        and recognizes them when they arrive again.
        """
        waiting: list[Sequence[LogEntry]] = [[part for record in records for part in split_long_line(record)]]
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=None)) as session:
            while waiting:
                part = waiting.pop()
                rejected, text = await self._deliver(session, part)
                if rejected == len(part) > 1:
                    middle = len(part) // 2
                    waiting += [part[middle:], part[:middle]]
                    continue
                self._sent.inc(len(part) - rejected)
                if rejected:
                    self._refused.inc(rejected)
                    self._unreported, self._reason = self._unreported + rejected, text
        self._report_refusals()

    def _report_refusals(self) -> None:
        now_s = asyncio.get_running_loop().time()
        if self._unreported and now_s >= self._report_at_s:
            log.error("%s refuses %d records: %s", self._name, self._unreported, self._reason)
            self._unreported, self._report_at_s = 0, now_s + REPORT_S

    async def _deliver(self, session: aiohttp.ClientSession, records: Sequence[LogEntry]) -> tuple[int, str]:
        """Repeats a request until the store answers. Returns the number of refused records, and the answer.

        Several records count as refused if their request is too large, so that `send` divides them.
        """
        body, delay_s, overloads = orjson.dumps(self._build(records)), RETRY_FIRST_S, 0
        if len(body) > REQUEST_BYTES_MAX and len(records) > 1:
            return len(records), ""
        while True:
            status, text = await self._post(session, body)
            if 200 <= status < 300:
                self.problem = ""
                return min(count_rejected(text), len(records)), text
            description = f"status {status}: {text[:300].strip()}" if status else text
            overloads += status in OVERLOADS
            if status in REFUSALS or (overloads >= OVERLOADS_MAX and len(records) > 1):
                return len(records), description
            if not self.problem:
                log.warning("%s does not accept logs, trying again: %s", self._name, description)
            self.problem = description
            await asyncio.sleep(delay_s)
            delay_s = backoff_s(delay_s, RETRY_MAX_S)

    async def _post(self, session: aiohttp.ClientSession, body: bytes) -> tuple[int, str]:
        """Returns the status and the answer. If the store does not answer, returns 0 and the reason."""
        try:
            async with (
                asyncio.timeout(TIMEOUT_S),
                session.post(
                    self._url,
                    data=body,
                    headers={"Content-Type": "application/json"},
                    allow_redirects=False,
                    ssl=self._tls,
                ) as response,
            ):
                return response.status, (await response.read()).decode(errors="replace")
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            return 0, str(error) or type(error).__name__


def count_rejected(text: str) -> int:
    """Returns how many records an OTLP store has refused in a request that it has accepted (`partialSuccess`)."""
    if "rejectedLogRecords" not in text:
        return 0
    try:
        return max(int(orjson.loads(text)["partialSuccess"]["rejectedLogRecords"]), 0)
    except (ValueError, KeyError, TypeError):
        return 0
