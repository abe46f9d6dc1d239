"""Controllers with late caches, failing requests and an unavailable apiserver: they create no surplus pods, and they
finish.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import orjson
import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS, DEPLOYMENTS, NAMESPACES, PODS, REPLICA_SETS
from k8sfromscratch.client.transport import Reply, TransportError
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.effort import choose


class Late:
    """Delays watch events by `delay_s`. Other requests are not delayed."""

    def __init__(self, inner, delay_s):
        self._inner, self._delay_s = inner, delay_s

    async def request(self, *args, **kwargs):
        return await self._inner.request(*args, **kwargs)

    @asynccontextmanager
    async def stream(self, *args, **kwargs):
        async with self._inner.stream(*args, **kwargs) as reply:
            yield replace(reply, chunks=self._later(reply.chunks))

    async def _later(self, chunks) -> AsyncIterator[bytes]:
        async for chunk in chunks:
            await asyncio.sleep(self._delay_s)
            yield chunk

    async def close(self):
        await self._inner.close()


class Flaky(Late):
    """Some requests fail before they reach the apiserver, others after it has processed them.

    Watches are interrupted.
    """

    def __init__(self, inner, rng):
        super().__init__(inner, 0.01)
        self._rng = rng

    async def request(self, method, path, **kwargs):
        dice = self._rng.random()
        if dice < 0.1:
            raise TransportError(f"{method} {path}: connection refused")
        if dice < 0.15:
            body = {"kind": "Status", "status": "Failure", "reason": "InternalError", "code": 500, "message": "no"}
            return Reply(500, {}, orjson.dumps(body))
        reply = await self._inner.request(method, path, **kwargs)
        if dice > 0.93:
            raise TransportError(f"{method} {path}: connection reset")
        return reply

    async def _later(self, chunks):
        async for chunk in chunks:
            if self._rng.random() < 0.05:
                raise TransportError("the watch broke off")
            yield chunk


async def available(cluster, count, image="i:1"):
    d = await cluster.get(DEPLOYMENTS, "web")
    pods = await cluster.ready_pods()
    images = {p["spec"]["containers"][0]["image"] for p in pods}
    return len(pods) == count == d["status"].get("availableReplicas", 0) == d["status"].get(
        "updatedReplicas", 0
    ) and images <= {image}


@pytest.mark.parametrize("delay_s", choose([3.0], search=[0.5, 3.0]))
def test_a_late_cache_causes_no_surplus_pods(play, make_workload, delay_s):
    async def story(cluster):
        made = set()
        await cluster.apply(REPLICA_SETS, "web", make_workload(5))
        for _ in range(100):
            made |= {p["metadata"]["name"] for p in await cluster.every(PODS)}
            await asyncio.sleep(0.4)
        assert len(made) == 5
        await cluster.client.delete(PODS, sorted(made)[0], "default")
        for _ in range(100):
            made |= {p["metadata"]["name"] for p in await cluster.every(PODS)}
            await asyncio.sleep(0.4)
        assert len(made) == 6
        await cluster.client.patch(REPLICA_SETS, "web", {"spec": {"replicas": 3}}, "default")
        await asyncio.sleep(40)
        assert len(await cluster.every(PODS)) == 3

    play(story, wrap=lambda inner, env: Late(inner, delay_s), options=select_controllers("replicaset", "nodelifecycle"))


@pytest.mark.parametrize("seed", choose([1], search=[1, 2, 3]))
def test_failing_requests_only_delay_the_result(play, make_workload, seed):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(4))
        await cluster.until(lambda: available(cluster, 4), timeout_s=900)
        await cluster.client.patch(
            DEPLOYMENTS, "web", {"spec": {"template": make_workload(image="i:2")["template"]}}, "default"
        )
        await cluster.until(lambda: available(cluster, 4, "i:2"), timeout_s=900)
        await cluster.client.delete(DEPLOYMENTS, "web", "default", propagation_policy="Foreground")
        await cluster.until(lambda: nothing(cluster), timeout_s=900)

    async def nothing(cluster):
        return (
            not await cluster.every(PODS)
            and not await cluster.every(REPLICA_SETS)
            and await cluster.get(DEPLOYMENTS, "web") is None
        )

    play(
        story,
        seed=seed,
        wrap=lambda inner, env: Flaky(inner, env.rng),
        options=select_controllers("deployment", "replicaset", "nodelifecycle", "garbagecollector"),
    )


class Unlistable(Late):
    """One resource cannot be listed, as if its conversion webhook were down."""

    async def request(self, method, path, **kwargs):
        if path.endswith("/csistoragecapacities"):
            body = {"kind": "Status", "status": "Failure", "code": 500, "message": "conversion webhook failed"}
            return Reply(500, {}, orjson.dumps(body))
        return await self._inner.request(method, path, **kwargs)


def test_one_resource_that_cannot_be_listed_stops_no_other_cleanup(play, make_workload):
    async def story(cluster):
        await cluster.apply(DEPLOYMENTS, "web", make_workload(1))
        await cluster.until(lambda: cluster.every(REPLICA_SETS))
        await cluster.client.delete(DEPLOYMENTS, "web", "default")
        await cluster.until(lambda: none_of(cluster, REPLICA_SETS, "default"))

        await cluster.apply(NAMESPACES, "team")
        await cluster.apply(CONFIG_MAPS, "c", namespace="team")
        await cluster.client.delete(NAMESPACES, "team")
        await cluster.until(lambda: none_of(cluster, CONFIG_MAPS, "team"))
        conditions = await cluster.until(lambda: reported(cluster))
        assert conditions["NamespaceDeletionContentFailure"]["message"] == (
            "Failed to delete all resource types, 1 remaining: csistoragecapacities.storage.k8s.io: conversion webhook"
            " failed"
        )

    async def none_of(cluster, resource, namespace):
        return not await cluster.every(resource, namespace)

    async def reported(cluster):
        space = await cluster.get(NAMESPACES, "team")
        return {one["type"]: one for one in space["status"].get("conditions", ())}

    play(story, wrap=lambda inner, env: Unlistable(inner, 0))
