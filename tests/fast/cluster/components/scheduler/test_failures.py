"""One pod does not stop the scheduling of others."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Conflict, NotFound
from k8sfromscratch.api.registry import DEVICE_CLASSES, PODS, RESOURCE_CLAIMS, RESOURCE_SLICES
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.scheduler import loop
from k8sfromscratch.components.scheduler.decisions import nominations
from k8sfromscratch.components.scheduler.decisions.algorithm import schedule
from tests.support.cluster.scheduler.preemption import a_pod, full_cluster, running
from tests.support.faults.virtual import run_virtual


async def read_reason(client: Client, name: str) -> str:
    """Returns why the pod is not scheduled, after a later pod has started."""
    await client.create(PODS, a_pod("later", "1"))
    await running(client, "later", 1, timeout_s=60)
    await asyncio.sleep(1)
    conditions = (await client.get(PODS, name, "default"))["status"]["conditions"]
    return next(condition["reason"] for condition in conditions if condition["type"] == "PodScheduled")


def test_a_pod_with_an_unknown_resource_and_a_missing_claim_is_unschedulable() -> None:
    async def main(env: Env) -> None:
        async with full_cluster(env, 2) as client:
            pod = a_pod("early", "1", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "missing"}}])
            pod["spec"]["containers"][0]["resources"]["limits"] = {"example.com/gpu": "1"}
            await client.create(PODS, pod)
            assert await read_reason(client, "early") == "Unschedulable"

    run_virtual(main)


def test_a_failed_decision_is_reported_and_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    failing = {"early"}

    def fail_for_some(pod, *arguments, **options):
        if pod.name in failing:
            raise KeyError("counters")
        return schedule(pod, *arguments, **options)

    async def main(env: Env) -> None:
        async with full_cluster(env, 2) as client:
            await client.create(PODS, a_pod("early", "1"))
            assert await read_reason(client, "early") == "SchedulerError"
            failing.clear()
            await running(client, "early", 1, timeout_s=60)

    monkeypatch.setattr(nominations, "schedule", fail_for_some)
    run_virtual(main)


@pytest.mark.parametrize("error", [NotFound, Conflict])
def test_a_late_failure_of_a_bind_does_not_affect_a_new_pod_with_the_name(
    monkeypatch: pytest.MonkeyPatch, error: type[Exception]
) -> None:
    """The bind of the first pod fails while that of the second one runs. The second one fails once, too."""
    create, binds, errors = Client.create, [], [error, Conflict]

    async def main(env: Env) -> None:
        async def bind_slowly(client, resource, obj, **options):
            if options.get("subresource") == "binding":
                binds.append(obj)
                if errors:
                    failure = errors.pop(0)
                    await asyncio.sleep(10)
                    raise failure("the bind has failed")
            return await create(client, resource, obj, **options)

        async with full_cluster(env, 1) as client:
            monkeypatch.setattr(Client, "create", bind_slowly)
            await client.create(PODS, a_pod("web-0", "1"))
            await asyncio.sleep(5)
            await client.delete(PODS, "web-0", "default")
            await client.create(PODS, a_pod("web-0", "1"))
            await asyncio.sleep(9)
            assert len(binds) == 2, "the second pod is not scheduled again while it is bound"
            await running(client, "web-0", 1, timeout_s=60)

    run_virtual(main)


@pytest.mark.parametrize(
    ("slice_cost", "attempt_max", "is_in_time"), [(50, 10**6, True), (1000, 10**6, True), (1000, 2000, False)]
)
def test_a_claim_with_costly_selectors_does_not_delay_other_pods(
    monkeypatch: pytest.MonkeyPatch, slice_cost: int, attempt_max: int, is_in_time: bool
) -> None:
    """The selector costs several hundred for each device. With the smaller slice, it runs outside of the event loop."""
    monkeypatch.setattr(loop, "SLICE", slice_cost)
    monkeypatch.setattr(loop, "ATTEMPT_MAX", attempt_max)
    expression = f"{list(range(50))}.all(i, i >= 0) && device.attributes['example.com'].number == 99"
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu", "selectors": [{"cel": {"expression": expression}}]}}
    devices = [{"name": f"gpu-{number}", "attributes": {"number": {"int": number}}} for number in range(100)]
    pool = {"driver": "example.com", "nodeName": "node-1", "pool": {"name": "a", "resourceSliceCount": 1}}

    async def main(env: Env) -> None:
        async with full_cluster(env, 1) as client:
            await client.create(DEVICE_CLASSES, {"metadata": {"name": "gpu"}, "spec": {}})
            await client.create(RESOURCE_SLICES, {"metadata": {"name": "a"}, "spec": {**pool, "devices": devices}})
            claim = {"metadata": {"name": "costly"}, "spec": {"devices": {"requests": [request]}}}
            await client.create(RESOURCE_CLAIMS, claim, namespace="default")
            await asyncio.sleep(1)
            await client.create(
                PODS, a_pod("costly", "0", resourceClaims=[{"name": "gpu", "resourceClaimName": "costly"}])
            )
            await client.create(PODS, a_pod("plain", "0"))
            await running(client, "plain", 1, timeout_s=60)
            await asyncio.sleep(1)
            if is_in_time:
                assert decided[-2:] == ["plain", "costly"]
            else:
                (condition,) = (await client.get(PODS, "costly", "default"))["status"]["conditions"]
                assert "timed out trying to allocate devices" in condition["message"]

    def record(pod, *arguments, **options):
        result = schedule(pod, *arguments, **options)
        decided.append(pod.name)
        return result

    decided: list[str] = []
    monkeypatch.setattr(nominations, "schedule", record)
    run_virtual(main)
