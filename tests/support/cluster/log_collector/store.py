"""Helpers that several tests share. Subject: log collector, store."""

import asyncio
import json
from collections.abc import Callable

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.log_collector.decisions.records import LogEntry, Origin
from k8sfromscratch.components.log_collector.store import Store


def send(texts: list[str], answer: Callable[[list[str]], Response]) -> tuple[int, int]:
    """Sends records with these texts to an OTLP store. Returns how many the metrics count as accepted and refused."""
    registry = CollectorRegistry()

    async def handle(request: Request) -> Response:
        (resource,) = json.loads(await request.read_body())["resourceLogs"]
        return answer([record["body"]["stringValue"] for record in resource["scopeLogs"][0]["logRecords"]])

    async def main() -> None:
        server = await serve(handle, host="127.0.0.1", port=0)
        target = Store(f"http://127.0.0.1:{server.port}/v1/logs", registry, is_otlp=True)
        await target.send([LogEntry(number, text, Origin("pods", "n1")) for number, text in enumerate(texts)])
        await server.close()

    asyncio.run(main())
    names = ("log_collector_records_total", "log_collector_refused_records_total")
    accepted, refused = (registry.get_sample_value(name) for name in names)
    return int(accepted), int(refused)
