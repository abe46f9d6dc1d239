"""Tests that a watcher of one node, name or namespace costs nothing while other objects change, and misses nothing."""

import asyncio
import random
from contextlib import AsyncExitStack
from typing import Any

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store.cache import WINDOW_EVENTS, ResourceCache
from tests.support.cluster.apiserver.fixtures import Events, ServeApi
from tests.support.effort import choose
from tests.support.faults.virtual import run_virtual

PODS = "/api/v1/namespaces/default/pods"
MERGE = "application/merge-patch+json"


def build_pod(name: str, node: str = "") -> dict[str, Any]:
    spec = {"containers": [{"name": "c", "image": "i"}], **({"nodeName": node} if node else {})}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


async def create_account(api: Any) -> None:
    await api.json("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}}, status=201)


@pytest.mark.parametrize(
    ("path", "selector"),
    [("/api/v1/pods", "spec.nodeName=other-{}"), (PODS, "metadata.name=other-{}"), ("/api/v1/namespaces/o{}/pods", "")],
)
def test_a_change_does_not_wake_the_watchers_of_other_objects(
    api_server: ServeApi, monkeypatch: pytest.MonkeyPatch, path: str, selector: str
) -> None:
    reads: list[object] = []
    read = ResourceCache.read
    monkeypatch.setattr(ResourceCache, "read", lambda cache, *rest: reads.append(cache) or read(cache, *rest))

    async def main(env: Env) -> None:
        async with api_server(env) as api, AsyncExitStack() as stack:
            await create_account(api)
            waits = []
            for number in range(20):
                watch = api.watch(path.format(number), fieldSelector=selector.format(number))
                waits.append(asyncio.ensure_future((await stack.enter_async_context(watch)).next()))
            await asyncio.sleep(0.1)
            reads.clear()
            await api.json("POST", PODS, build_pod("a", "n1"), status=201)
            await asyncio.sleep(0.1)
            for wait in waits:
                wait.cancel()
            await asyncio.wait(waits)
            assert not reads

    run_virtual(main)


@pytest.mark.parametrize("seed", range(choose(1, search=4)))
def test_watchers_of_nodes_get_all_changes_of_their_pods(api_server: ServeApi, seed: int) -> None:
    """Each node's events must equal those that a watch without a term selects."""
    rng, nodes = random.Random(seed), ("", "n1", "n2", "n3")

    async def collect(api: Any, selector: str) -> list[dict[str, Any]]:
        events: Events
        async with api.watch("/api/v1/pods", fieldSelector=selector, timeoutSeconds="600") as events:
            return await events.rest()

    async def change(api: Any) -> None:
        name, node = f"p{rng.randrange(6)}", rng.choice(nodes)
        match rng.randrange(4):
            case 0:
                await api.json("POST", PODS, build_pod(name, node))
            case 1:
                await api.json("POST", f"{PODS}/{name}/binding", {"metadata": {"name": name}, "target": {"name": node}})
            case 2:
                patch = {"metadata": {"labels": {"n": str(rng.random())}}}
                await api.json("PATCH", f"{PODS}/{name}", patch, headers={"content-type": MERGE})
            case _:
                await api.json("DELETE", f"{PODS}/{name}", gracePeriodSeconds="0")

    async def main(env: Env) -> None:
        async with api_server(env) as api:
            await create_account(api)
            negations = [",".join(f"spec.nodeName!={other}" for other in nodes if other != node) for node in nodes]
            selectors = [*(f"spec.nodeName={node}" for node in nodes), *negations]
            watches = asyncio.gather(*(collect(api, selector) for selector in selectors))
            await asyncio.sleep(1)
            for _ in range(80):
                await asyncio.gather(*(change(api) for _ in range(rng.randint(1, 3))))
                await asyncio.sleep(rng.choice((0, 0, 0.001, 1)))
            found = await watches
            assert all(found) and found[: len(nodes)] == found[len(nodes) :]

    run_virtual(main)


def test_a_watcher_stays_while_more_changes_pass_than_the_log_holds(api_server: ServeApi) -> None:
    path = "/api/v1/namespaces/default/configmaps"

    async def main(env: Env) -> None:
        async with api_server(env) as api, api.watch(path, fieldSelector="metadata.name=own") as events:
            first = asyncio.ensure_future(events.next())
            await asyncio.sleep(0.1)
            cache = api.server.catalog.caches["configmaps"]
            stored = b'{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"other"}}'
            for _ in range(3 * WINDOW_EVENTS):
                cache.put("default/other", stored, cache.loaded_revision)
            await api.json("POST", path, api.config_map("own"), status=201)
            assert (await first)["object"]["metadata"]["name"] == "own"

    run_virtual(main)
