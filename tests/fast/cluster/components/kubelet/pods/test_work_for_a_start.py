"""Counts the statuses that the kubelet writes for a new pod, and its requests to the runtime."""

import asyncio
from datetime import UTC, datetime
from typing import Any
from unittest.mock import AsyncMock, MagicMock

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.pods import pod_worker
from k8sfromscratch.components.kubelet.pods.decisions.plan import Plan
from k8sfromscratch.components.kubelet.pods.decisions.status_patch import may_wait
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pods.pod_reporter import PodReporter
from k8sfromscratch.components.kubelet.pods.pod_worker import PodWorker
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, PodRuntime, Sandbox
from k8sfromscratch.node_interfaces.cri.interface import PodIdentity
from tests.support.fakes.pod_machine import make_pod
from tests.support.faults.virtual import run_virtual

NOW = datetime(2026, 1, 1, tzinfo=UTC)
SANDBOX = Sandbox("sandbox", 0, True, NOW)
RUNNING = Container("1", "app", "sandbox", 0, ContainerState.RUNNING, NOW)


def build_status(step: str) -> dict[str, Any]:
    reason = "ErrImagePull" if step == "failed" else "ContainerCreating"
    state = {"running": {}} if step == "running" else {"waiting": {"reason": reason}}
    phase = "Running" if step == "running" else "Pending"
    return {"phase": phase, "message": step, "startTime": "now", "containerStatuses": [{"name": "app", "state": state}]}


@pytest.mark.parametrize(
    ("reported", "written"),
    [
        ({"new": 0, "sandbox": 0.2, "running": 0.4}, {"running": 0.4}),
        ({"new": 0, "sandbox": 2, "running": 4}, {"new": 1, "running": 4}),
        ({"new": 0, "sandbox": 2, "running": 60}, {"new": 1, "sandbox": 7, "running": 60}),
        ({"new": 0, "sandbox": 0.2, "failed": 0.4}, {"failed": 0.4}),
    ],
)
def test_a_status_of_the_preparation_waits_for_the_next(reported: dict[str, float], written: dict[str, float]) -> None:
    async def scenario(env: Env) -> None:
        pod, times, began_s = make_pod({"name": "app"}), {}, env.clock.monotonic()

        async def patch(_: object, name: str, body: Any, *words: object, **options: object) -> dict[str, Any]:
            step = body["status"]["message"]
            times[step] = round(env.clock.monotonic() - began_s, 1)
            return {**pod, "status": build_status(step)}

        reporter = PodReporter(MagicMock(client=MagicMock(patch=patch)))
        reporter.update(pod)
        reporting = asyncio.create_task(reporter.run())
        for step, at_s in reported.items():
            await asyncio.sleep(began_s + at_s - env.clock.monotonic())
            reporter.report(build_status(step), final=False)
        await asyncio.sleep(10)
        reporting.cancel()
        assert times == written

    run_virtual(scenario)


def test_the_address_of_a_pod_with_a_post_start_hook_does_not_wait() -> None:
    hook = {"name": "app", "lifecycle": {"postStart": {"sleep": {"seconds": 9}}}}
    assert [may_wait(make_pod(container), build_status("sandbox")) for container in ("app", hook)] == [True, False]


def test_a_new_status_in_the_api_causes_no_request_to_the_runtime(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod_worker, "plan", lambda *_: Plan())

    async def scenario(env: Env) -> None:
        pod, observe = make_pod({"name": "app"}), AsyncMock(return_value=PodRuntime((SANDBOX,), (RUNNING,)))
        admission = AsyncMock(allocated=lambda pod: pod, judge=AsyncMock(return_value=None))
        worker: Any = PodWorker(MagicMock(env=env, admission=admission, log_links=None), pod)
        worker._observer.observe = observe
        worker._report = worker._resize_pod = worker._refresh_volumes = AsyncMock()
        running = asyncio.create_task(worker.run())
        changed = {**pod, "spec": {**pod["spec"], "activeDeadlineSeconds": 600}}
        counts = []
        for wake in (lambda: worker.update(pod | {"status": {}}), worker.poke, lambda: worker.update(changed)):
            await asyncio.sleep(1)
            before = observe.await_count
            wake()
            await asyncio.sleep(1)
            counts.append(observe.await_count - before)
        assert not running.done(), running.exception()
        running.cancel()
        assert counts == [0, 1, 1]

    run_virtual(scenario)


@pytest.mark.parametrize(("observed", "pokes"), [((RUNNING,), 0), ((), 1)])
def test_a_list_wakes_only_a_worker_that_has_not_seen_the_change(observed: tuple[Container, ...], pokes: int) -> None:
    owner, runtime = PodIdentity(uid="uid", name="web", namespace="a"), AsyncMock()
    runtime.list_sandboxes.return_value, runtime.list_containers.return_value = [(owner, SANDBOX)], [(owner, RUNNING)]
    pods: Any = Pods(MagicMock(runtime=runtime), MagicMock())
    worker = pods._workers["uid"] = MagicMock(runtime=PodRuntime((SANDBOX,), observed))
    asyncio.run(pods._relist())
    assert worker.poke.call_count == pokes
