"""The provisioner for local volumes with the real apiserver, scheduler and controllers.

Each test runs with real directories and with simulated ones.
"""

import asyncio
from contextlib import suppress
from pathlib import Path

import pytest

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import (
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    STATEFUL_SETS,
)
from k8sfromscratch.components.local_volumes.backend import Directories
from tests.support.cluster.controller_manager import local_path_provisioner
from tests.support.cluster.controller_manager.fixtures import VOLUME_CONTROLLERS
from tests.support.cluster.controller_manager.local_path_provisioner import (
    CONTROLLERS,
    apply_class,
    apply_pod,
    claim_spec,
    is_empty,
    provisioner,
    running,
    start,
)
from tests.support.faults.killer import Killer

backends = local_path_provisioner.backends


def test_a_stateful_set_gets_new_volumes_and_finds_them_again(play, make_workload, backends):
    async def story(cluster):
        used = backends()
        tasks = start(cluster, used)
        await apply_class(cluster)
        template = {"metadata": {"name": "data"}, "spec": claim_spec()}
        spec = make_workload(3, serviceName="db", volumeClaimTemplates=[template])
        await cluster.apply(STATEFUL_SETS, "db", spec)
        before = await cluster.until(lambda: ready(cluster, 3))
        await cluster.client.delete(STATEFUL_SETS, "db", "default")
        await cluster.until(lambda: ready(cluster, 0))
        await cluster.apply(STATEFUL_SETS, "db", spec)
        assert await cluster.until(lambda: ready(cluster, 3)) == before, "each pod is on the node of its volume"
        claim = await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data-db-0")
        volume = await cluster.get(PERSISTENT_VOLUMES, claim["spec"]["volumeName"])
        if isinstance(used[0], Directories):
            path = Path(volume["spec"]["local"]["path"])
            assert path.stat().st_mode & 0o777 == 0o777 and path.parent.name == before["db-0"]
        await cluster.client.delete(STATEFUL_SETS, "db", "default")
        for number in range(3):
            await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, f"data-db-{number}", "default")
        await cluster.until(lambda: is_empty(cluster, used))
        for task in tasks:
            task.cancel()

    async def ready(cluster, count):
        pods = {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in await cluster.ready_pods()}
        return (pods or True) if len(pods) == count else None

    play(story, options=CONTROLLERS)


class KilledBackend:
    def __init__(self, inner, killer):
        self.inner, self.killer = inner, killer
        self.nodes, self.exists, self.names = inner.nodes, inner.exists, inner.names

    def __getattr__(self, name):
        async def run(*arguments):
            await self.killer.step()
            result = await getattr(self.inner, name)(*arguments)
            await self.killer.step()
            return result

        return run


@pytest.mark.parametrize("deletes_claim", [False, True])
def test_a_provisioner_that_is_killed_leaves_no_storage(play, backends, deletes_claim):
    """Kills the first process after each of its steps.

    With `deletes_claim`, the claim is gone before the next start.
    """

    async def story(cluster):
        await apply_class(cluster)
        for steps in range(1, 100):
            name, killer, used = f"c{steps}", Killer(steps), backends()
            await cluster.apply(PERSISTENT_VOLUME_CLAIMS, name, claim_spec())
            await apply_pod(cluster, name)
            killed = [
                cluster._tasks.create_task(
                    provisioner(cluster, KilledBackend(backend, killer), cluster.client.through(killer.transport)).run()
                )
                for backend in used
            ]
            life = cluster._tasks.create_task(live(cluster, name))
            waits = [asyncio.ensure_future(killer.killed.wait()), asyncio.ensure_future(gone(cluster, used))]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            was_killed = killer.killed.is_set()
            for task in (*killed, *waits):
                task.cancel()
            await asyncio.gather(*killed, return_exceptions=True)
            if deletes_claim:
                life.cancel()
                for resource, grace_s in ((PODS, 0), (PERSISTENT_VOLUME_CLAIMS, None)):
                    with suppress(NotFound):
                        await cluster.client.delete(resource, name, "default", grace_period_s=grace_s)
                await cluster.until(lambda name=name: is_missing(cluster, name))
            restarted = start(cluster, used)
            await gone(cluster, used)
            for task in restarted:
                task.cancel()
            if not was_killed:
                assert steps > 8
                return
        raise AssertionError("the provisioner never finishes")

    async def live(cluster, name):
        await cluster.until(lambda: running(cluster, name), timeout_s=900)
        await cluster.client.delete(PODS, name, "default")
        await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, name, "default")

    async def gone(cluster, used):
        await cluster.until(lambda: no_claims(cluster), timeout_s=900)
        await cluster.until(lambda: is_empty(cluster, used), timeout_s=900)

    async def no_claims(cluster):
        return not await cluster.every(PERSISTENT_VOLUME_CLAIMS)

    async def is_missing(cluster, name):
        return await cluster.get(PERSISTENT_VOLUME_CLAIMS, name) is None

    play(story, options=VOLUME_CONTROLLERS)
