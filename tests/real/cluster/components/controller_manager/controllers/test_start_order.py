"""Pods that wait for their needs, with the real apiserver, simulated pods, and virtual time."""

import asyncio

from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    EVENTS,
    JOBS,
)
from tests.fast.cluster.components.controller_manager.conftest import workload
from tests.fast.cluster.components.controller_manager.controllers.test_start_order import (
    CONTROLLERS,
    add_pod,
    add_service,
    job,
    needing,
    wait_for_event,
)


def test_cycles_and_failed_jobs_are_reported_once_and_again_before_the_event_expires(play):
    async def story(cluster):
        for name, other in ("ab", "ba"):
            await add_service(cluster, name)
            await cluster.apply(DEPLOYMENTS, name, workload(1, app=name), metadata=needing(f"service/{other}"))
        await wait_for_event(cluster, "NeedsCycle", "Cycle: service/b → service/a → service/b.")
        await cluster.apply(JOBS, "migration", job("migration", exit_code="1"))
        await add_pod(cluster, "web", "job/migration")
        await wait_for_event(cluster, "NeedFailed", "job/migration has failed")

        async def count():
            return [event["count"] for event in await cluster.every(EVENTS) if event["reason"] == "NeedFailed"]

        await add_pod(cluster, "other", "service/a")
        await asyncio.sleep(5)
        assert await count() == [1]
        await asyncio.sleep(620)
        assert await count() == [2]

    play(story, nodes=1, options=CONTROLLERS)
