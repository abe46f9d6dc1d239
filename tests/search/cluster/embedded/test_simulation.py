"""`simulate`: a controller and a cluster on virtual time, repeated by a seed."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from kubernetes_asyncio import client, config, watch

from k8sfromscratch import Faults, simulate
from k8sfromscratch.embedded.python_api import AsyncCluster, NotInTime

Api = client.CoreV1Api


def with_api(use: Callable[[AsyncCluster, Api], Awaitable[object]]) -> Callable[[AsyncCluster], Awaitable[None]]:
    async def scenario(cluster: AsyncCluster) -> None:
        await config.load_kube_config()
        async with client.ApiClient() as api:
            await use(cluster, Api(api))

    return scenario


def test_a_client_works_unchanged_through_hours_of_virtual_time() -> None:
    async def use(cluster: AsyncCluster, api: Api) -> None:
        await api.create_namespaced_config_map("default", {"metadata": {"name": "a"}, "data": {"k": "v"}})
        await asyncio.sleep(5 * 3600)
        assert (await cluster.get("configmap/a"))["data"] == {"k": "v"}
        ready = await cluster.wait_for("node/node-1", "Ready")
        assert ready["status"]["conditions"][3]["lastTransitionTime"].startswith("2026-01-01T00:00")

    simulate(with_api(use), seeds=[1], faults=None, timeout_s=6 * 3600)


def history(seed: int) -> list[str]:
    """Returns what an asynchronous client sees while a Deployment starts and faults disturb it."""
    seen: list[str] = []

    async def use(cluster: AsyncCluster, api: Api) -> None:
        template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        spec = {"replicas": 3, "selector": {"matchLabels": {"a": "b"}}, "template": template}
        await cluster.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec})
        loop = asyncio.get_running_loop()
        for number in range(20):
            try:
                async with watch.Watch().stream(api.list_namespaced_pod, "default", timeout_seconds=5) as events:
                    async for event in events:
                        pod = event["object"]
                        seen.append(f"{loop.time():.6f} {event['type']} {pod.metadata.name} {pod.status.phase}")
                await api.patch_namespaced_config_map("kube-root-ca.crt", "default", {"data": {"n": str(number)}})
            except (client.ApiException, OSError, client.exceptions.OpenApiException, Exception) as error:
                seen.append(f"{loop.time():.6f} {type(error).__name__}")

    simulate(with_api(use), seeds=[seed])
    return seen


def test_a_seed_repeats_a_run_also_in_another_process() -> None:
    program = f"import sys; sys.path[:0] = {sys.path!r}\nfrom tests.search.cluster.embedded.test_simulation import history\nprint(*history(3), sep='\\n')"
    runs = [
        subprocess.run(
            [sys.executable, "-W", "ignore", "-c", program],
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        ).stdout.splitlines()
        for hash_seed in ("1", "2")
    ]
    assert len(runs[0]) > 20
    assert runs[0] == runs[1]
    assert history(4) != runs[0]


def test_a_failure_shows_its_seed_and_the_seed_repeats_it(monkeypatch: pytest.MonkeyPatch) -> None:
    seeds: list[int] = []

    async def use(cluster: AsyncCluster, api: Api) -> None:
        seeds.append(1)
        await api.create_namespaced_config_map("default", {"metadata": {"name": "a"}})

    with pytest.raises(client.ApiException) as caught:
        simulate(with_api(use), seeds=range(100), faults=Faults(lost_answers=0.3), nodes=0)
    assert caught.value.status in (429, 500, 503, 504)
    failed = len(seeds) - 1
    assert f"KFS_SEED={failed}" in caught.value.__notes__[-1]
    monkeypatch.setenv("KFS_SEED", str(failed))
    with pytest.raises(client.ApiException) as again:
        simulate(with_api(use), faults=Faults(lost_answers=0.3), nodes=0)
    assert again.value.status == caught.value.status and len(seeds) == failed + 2


def test_a_scenario_that_never_ends_is_an_error_and_its_tasks_are_canceled() -> None:
    ended: list[str] = []

    async def controller() -> None:
        try:
            await asyncio.sleep(1e9)
        finally:
            ended.append("controller")

    async def scenario(cluster: AsyncCluster) -> Any:
        task = asyncio.create_task(controller())
        await asyncio.sleep(1)
        await asyncio.shield(task)

    with pytest.raises(NotInTime, match="600 s of virtual time"):
        simulate(scenario, seeds=[1], nodes=0, timeout_s=600)
    assert ended == ["controller"]
