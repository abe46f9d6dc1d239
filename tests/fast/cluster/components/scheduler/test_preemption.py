"""Preemption with the real scheduler and apiserver on virtual time: many pods with high priority on a full cluster."""

import asyncio

import pytest

from k8sfromscratch.api.registry import EVENTS, NODES, POD_DISRUPTION_BUDGETS, PODS
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from tests.support.cluster.scheduler.preemption import a_pod, full_cluster, running
from tests.support.effort import choose
from tests.support.faults.virtual import run_virtual

NODE_COUNT = choose(8, search=30)
URGENT = NODE_COUNT - 5


async def fillers(client: Client) -> list[str]:
    names = [pod["metadata"]["name"] for pod in (await client.list(PODS, "default"))["items"]]
    return [name for name in names if name.startswith("filler")]


def test_each_pod_with_high_priority_evicts_one_pod_and_starts_within_seconds() -> None:
    async def main(env: Env) -> None:
        async with full_cluster(env, NODE_COUNT) as client:
            for number in range(URGENT):
                await client.create(PODS, a_pod(f"urgent-{number}", "20", priorityClassName="urgent"))
            urgent = await running(client, "urgent", URGENT, timeout_s=8)
            assert len({pod["spec"]["nodeName"] for pod in urgent}) == URGENT
            assert len(await fillers(client)) == NODE_COUNT - URGENT, "no pod was evicted in vain"
            await asyncio.sleep(5)
            reasons = [event["reason"] for event in (await client.list(EVENTS, "default"))["items"]]
            assert reasons.count("Preempted") == URGENT

    run_virtual(main)


def test_a_pod_with_a_disruption_budget_is_evicted_last() -> None:
    async def main(env: Env) -> None:
        async with full_cluster(env, 3) as client:
            for number in (0, 1):
                spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": f"filler-{number}"}}}
                await client.create(
                    POD_DISRUPTION_BUDGETS, {"metadata": {"name": f"b{number}", "namespace": "default"}, "spec": spec}
                )
            await asyncio.sleep(1)
            for count, left in ((1, {"filler-0", "filler-1"}), (2, set())):
                for number in range(count):
                    await client.create(PODS, a_pod(f"urgent-{count}-{number}", "20", priorityClassName="urgent"))
                await running(client, f"urgent-{count}", count, timeout_s=8)
                assert set(await fillers(client)) == left

    run_virtual(main)


def test_a_preempted_pod_has_the_condition_disruption_target() -> None:
    async def main(env: Env) -> None:
        async with full_cluster(env, 1) as client:
            kept = {"metadata": {"finalizers": ["example.com/keep"]}}
            await client.patch(PODS, "filler-0", kept, "default")
            await client.create(PODS, a_pod("urgent", "20", priorityClassName="urgent"))
            async with asyncio.timeout(60):
                while "deletionTimestamp" not in (victim := await client.get(PODS, "filler-0", "default"))["metadata"]:
                    await asyncio.sleep(0.1)
            (condition,) = [c for c in victim["status"]["conditions"] if c["type"] == "DisruptionTarget"]
            assert (condition["status"], condition["reason"]) == ("True", "PreemptionByScheduler")

    run_virtual(main)


@pytest.mark.parametrize("other_count", [0, 12])
def test_a_pod_needs_no_backoff_after_its_last_victim_has_ended(other_count: int) -> None:
    """Each other pod that ends causes an attempt, which doubles the backoff. The node has no kubelet, so the pod
    `unrelated` never ends.
    """

    async def read_node(client: Client) -> str | None:
        await asyncio.sleep(0.1)
        return (await client.get(PODS, "urgent", "default"))["spec"].get("nodeName")

    async def main(env: Env) -> None:
        async with full_cluster(env, 0) as client:
            capacity = {"cpu": "4", "memory": "1Gi", "pods": "110"}
            await client.create(NODES, {"metadata": {"name": "n"}, "status": {"allocatable": capacity}})
            for name in ("victim-0", "victim-1"):
                await client.create(PODS, a_pod(name, "2", nodeName="n"))
            await client.create(PODS, a_pod("unrelated", "0", nodeName="n"))
            await client.delete(PODS, "unrelated", "default")
            await asyncio.sleep(1)
            await client.create(PODS, a_pod("urgent", "4", priorityClassName="urgent"))
            for _ in range(other_count):
                await client.create(PODS, a_pod("other", "0", nodeName="n"))
                await asyncio.sleep(1)
                await client.delete(PODS, "other", "default", grace_period_s=0)
            for name in ("victim-0", "victim-1"):
                assert await read_node(client) is None
                await client.delete(PODS, name, "default", grace_period_s=0)
            assert await read_node(client) == "n"

    run_virtual(main)
