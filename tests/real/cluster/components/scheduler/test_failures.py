"""One pod does not stop the scheduling of others."""

import asyncio

import pytest

from k8sfromscratch.api.registry import PODS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.scheduler.decisions import nominations
from k8sfromscratch.components.scheduler.decisions.algorithm import schedule
from k8sfromscratch.components.scheduler.decisions.queue import MAX_UNSCHEDULABLE_S
from tests.support.cluster.scheduler.preemption import a_pod, full_cluster
from tests.support.faults.virtual import run_virtual


def test_an_unschedulable_pod_is_tried_every_five_minutes_in_a_quiet_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = []

    def count(pod, *arguments, **options):
        attempts.append(pod.name)
        return schedule(pod, *arguments, **options)

    async def main(env: Env) -> None:
        async with full_cluster(env, 1) as client:
            await client.create(PODS, a_pod("large", "64"))
            await asyncio.sleep(60)
            before = attempts.count("large")
            await asyncio.sleep(3 * MAX_UNSCHEDULABLE_S)
            assert attempts.count("large") == before + 3

    monkeypatch.setattr(nominations, "schedule", count)
    run_virtual(main)
