"""On a slow machine, such as arm64 under emulation, the controllers start long after the apiserver."""

import asyncio
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.embedded import cluster as embedded
from k8sfromscratch.embedded.python_api.operations import AsyncCluster

SPEC = {"containers": [{"name": "web", "image": "nginx"}]}


def test_a_pod_waits_for_its_default_service_account(monkeypatch: pytest.MonkeyPatch) -> None:
    may_start, wait_for = asyncio.Event(), AsyncCluster.wait_for

    async def start_and_wait(*arguments: Any, **keywords: Any) -> Any:
        may_start.set()
        return await wait_for(*arguments, **keywords)

    monkeypatch.setattr(embedded, "import_workers", may_start.wait)
    monkeypatch.setattr(AsyncCluster, "wait_for", start_and_wait)

    async def main() -> None:
        async with Cluster(nodes=0) as cluster:
            (pod,) = await cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": SPEC})
            assert pod["spec"]["serviceAccountName"] == "default"

    asyncio.run(main())
