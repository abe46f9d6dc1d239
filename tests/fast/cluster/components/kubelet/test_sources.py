"""Pods of one node share their requests for ConfigMaps and Secrets."""

import asyncio

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.core.containers.environment import Reference


class SlowApiserver:
    def __init__(self) -> None:
        self.names: list[str] = []

    async def get(self, resource: object, name: str, namespace: str) -> dict:
        self.names.append(name)
        await asyncio.sleep(0)
        return {"metadata": {"name": name, "annotations": {"a": "b"}}, "data": {"name": name}}


def test_pods_that_start_together_read_an_object_once() -> None:
    async def start_pods() -> None:
        apiserver = SlowApiserver()
        sources, names = Sources(apiserver, Env()), ["ca", "other", "ca", "ca"]
        found = await asyncio.gather(
            *(sources.fetch("default", [Reference("ConfigMap", n, False)], 3600) for n in names)
        )
        assert found == [({name: {"metadata": {"name": name}, "data": {"name": name}}}, {}) for name in names]
        assert apiserver.names == ["ca", "other"]

    asyncio.run(start_pods())
