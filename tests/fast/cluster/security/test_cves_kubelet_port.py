"""CVE-2020-8551: each path and method that a client invented became a time series in the kubelet's memory."""

import asyncio
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.kubelet.server.http_api import KubeletApi


class Gate:
    """Every client has all permissions."""

    async def check(self, request: Request, subresources: object) -> None:
        return None


def test_cve_2020_8551_requests_that_fill_the_kubelets_memory_with_metrics() -> None:
    registry, gate, unused = CollectorRegistry(), Gate(), None
    parts: Any = (unused, unused, unused, gate, Env(), registry, {}, unused)
    api = KubeletApi(*parts)

    def count() -> int:
        return sum(len(metric.samples) for metric in registry.collect())

    async def ask(word: str) -> None:
        for method, path in (
            ("GET", f"/{word}"),
            ("GET", f"/stats/{word}"),
            ("GET", f"/healthz/{word}"),
            (word.upper(), "/metrics"),
        ):
            response = await api.handle(Request(method, path))
            assert getattr(response, "status", 0) in (404, 405)

    async def main() -> None:
        await ask("first")
        before = count()
        for number in range(20):
            await ask(f"word{number}")
        assert count() == before

    asyncio.run(main())
