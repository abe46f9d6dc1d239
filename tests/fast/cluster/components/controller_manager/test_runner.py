"""The runner with planners that misbehave: no plan keeps other tasks from running."""

import asyncio
import math
import threading
from contextlib import suppress

import pytest

from k8sfromscratch.api.registry import ENDPOINTS
from k8sfromscratch.client import Client, DirectTransport, EventRecorder
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.controller_manager.controller import decide
from k8sfromscratch.components.controller_manager.executor import Executor, PlanFailed
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.plan import Emit, Plan, Together, Update
from tests.support.cluster.controller_manager.runner import build_runner
from tests.support.faults.virtual import run_virtual
from tests.support.growth.cycles import find_cycles

PLANS_MAX = 1000
"""The planners stop after so many plans, so that a spinning runner fails the test and does not hang it."""


def count_plans(make_plan, duration_s, **options):
    times = []

    async def plan(key, now):
        times.append(now)
        return make_plan() if len(times) < PLANS_MAX else Plan()

    async def main(env):
        task = asyncio.create_task(build_runner(env, plan, **options).run())
        await asyncio.sleep(duration_s)
        assert not task.done()
        task.cancel()

    run_virtual(main, 0)
    return len(times)


@pytest.mark.parametrize("is_routine", [False, True])
@pytest.mark.parametrize("delay_s", [-2.0, 0.0, math.nan, -math.inf])
def test_a_plan_that_is_always_due_is_repeated_with_a_growing_delay(delay_s, is_routine):
    assert 10 < count_plans(lambda: Plan(requeue_after_s=delay_s, is_routine=is_routine), 3600) < 30


@pytest.mark.parametrize("is_routine", [False, True])
def test_a_tiny_delay_is_raised_to_the_minimum(is_routine):
    assert 1 < count_plans(lambda: Plan(requeue_after_s=1e-300, is_routine=is_routine), 1) < 200


def test_an_infinite_delay_never_ends():
    assert count_plans(lambda: Plan(requeue_after_s=math.inf), 3600) == 1


def test_a_failing_plan_is_not_retried_without_a_delay():
    assert 10 < count_plans(lambda: 1 / 0, 3600, retry_after_s=0.0) < 30


@pytest.mark.parametrize(
    ("inputs", "write_s", "expected"),
    [(50, 0.05, range(4, 6)), (50, 0.0001, range(101, 102)), (3, 0.05, range(38, 44))],
    ids=["busy apiserver", "idle apiserver", "few inputs"],
)
def test_a_busy_apiserver_gets_few_writes_for_a_key_with_several_inputs(inputs, write_s, expected):
    changes, written = [], []

    async def handle(request):
        await asyncio.sleep(write_s)
        return Response(200, request.body)

    async def plan(key, now):
        written.append(len(changes))
        return Plan((Update(ENDPOINTS, {"metadata": {"name": "web", "namespace": "default"}}),))

    async def main(env):
        runner = build_runner(env, plan, handle=handle, count_inputs=lambda key: inputs)
        task = asyncio.create_task(runner.run())
        for number in range(100):
            await asyncio.sleep(0.02)
            changes.append(number)
            runner.enqueue("key")
        await asyncio.sleep(2)
        task.cancel()

    run_virtual(main, 0)
    assert len(written) in expected and written[-1] == 100


@pytest.mark.parametrize(("work_s", "pause_s"), [(0.01, 1.0), (4.0, 4.0), (60.0, 15.0)])
def test_a_key_with_many_inputs_pauses_longer_than_a_second_only_after_long_work(work_s, pause_s):
    started = []

    async def main(env):
        async def plan(key, now):
            started.append(env.clock.monotonic())
            runner.enqueue(key)
            await asyncio.sleep(work_s)
            return Plan()

        runner = build_runner(env, plan, count_inputs=lambda key: 150_000)
        task = asyncio.create_task(runner.run())
        await asyncio.sleep(work_s + 20)
        task.cancel()

    run_virtual(main, 0)
    assert started[1] - started[0] == pytest.approx(work_s + pause_s, abs=0.1)


def test_other_tasks_run_between_the_plans_of_a_key_that_triggers_itself():
    order = []

    async def main(env):
        async def plan(key, now):
            order.append("plan")
            if len(order) < 100:
                runner.enqueue(key)
            return Plan()

        runner = build_runner(env, plan)
        task = asyncio.create_task(runner.run())
        while len(order) < 100:
            order.append("other")
            await asyncio.sleep(0)
        task.cancel()

    run_virtual(main, 0)
    assert "plan" in order and "plan plan plan" not in " ".join(order), "each of the two workers plans once per turn"


def test_the_slow_keys_of_one_namespace_leave_a_worker_for_the_others():
    started = []

    async def main(env):
        async def plan(key, now):
            started.append(key)
            await asyncio.sleep(60 if key.startswith("slow/") else 0)
            return Plan()

        runner = build_runner(env, plan, workers=2)
        task = asyncio.create_task(runner.run())
        for number in range(5):
            runner.enqueue(f"slow/{number}")
        await asyncio.sleep(1)
        runner.enqueue("other/a")
        await asyncio.sleep(1)
        assert sorted(started) == ["key", "other/a", "slow/0", "slow/1"]
        await asyncio.sleep(130)
        assert len(started) == 7
        task.cancel()

    run_virtual(main, 0)


def test_a_plan_that_only_records_an_event_cancels_the_delay_of_an_earlier_plan():
    about = {"metadata": {"name": "a"}}
    plans = [Plan((Emit(about, "Normal", "Canceled", "the object is deleted"),)), Plan(requeue_after_s=1e9)]

    async def main(env):
        async def plan(key, now):
            return plans.pop()

        async def accept(request):
            return Response(201, b"{}")

        runner = build_runner(env, plan, handle=accept)
        task = asyncio.create_task(runner.run())
        await asyncio.sleep(1)
        assert list(runner.queue._ready_at) == ["key"]
        runner.enqueue("key")
        await asyncio.sleep(1)
        assert not runner.queue._ready_at
        task.cancel()

    run_virtual(main, 0)


@pytest.mark.parametrize(
    ("size_bytes", "inputs", "is_on_loop"), [(5000, 50, True), (50_000, 0, False), (0, 1000, False)]
)
def test_a_large_plan_runs_in_a_thread(size_bytes, inputs, is_on_loop):
    deciding = decide(lambda subject, pods: threading.get_ident(), {"data": "a" * size_bytes}, [{}] * inputs)
    assert (asyncio.run(deciding) == threading.get_ident()) == is_on_loop


def test_a_key_whose_inputs_cannot_be_counted_is_planned_and_its_worker_continues():
    assert count_plans(lambda: Plan(requeue_after_s=10), 25, count_inputs=lambda key: 1 // 0) == 3


def test_a_key_that_causes_many_reads_is_planned_less_often():
    async def answer(request):
        return Response(200, b"{}")

    client, plans = Client(DirectTransport(answer, LOOPBACK)), []

    async def plan(key, now):
        plans.append(key)
        await asyncio.gather(*(client.get_document("/") for _ in range(750 if key == "key" else 1)))
        return Plan(requeue_after_s=1)

    async def main(env):
        runner = build_runner(env, plan)
        runner.enqueue("modest")
        task = asyncio.create_task(runner.run())
        await asyncio.sleep(7.5)
        task.cancel()

    run_virtual(main, 0)
    assert (plans.count("key"), plans.count("modest")) == (2, 8)


def test_a_failed_plan_needs_no_garbage_collection():
    async def refuse(request):
        return Response(422)

    async def main(env):
        update = Update(ENDPOINTS, {"metadata": {"name": "web", "namespace": "default"}})
        client = Client(DirectTransport(refuse, LOOPBACK))
        executor = Executor(client, EventRecorder(client, "test", env), print)
        with find_cycles() as cycles:
            for step in (update, Together((update, update))):
                with suppress(PlanFailed):
                    await executor.run(Plan((step,)))
        assert not cycles

    run_virtual(main, 0)
