import asyncio

import pytest

from k8sfromscratch.client import KeyWorker, ShutDown, WorkQueue
from k8sfromscratch.component_base.clock import Env
from tests.support.faults.virtual import run_virtual


def test_a_key_that_is_added_many_times_is_processed_once_and_in_order() -> None:
    async def main(env: Env) -> list[str]:
        queue = WorkQueue(env)
        for key in "abacb":
            queue.add(key)
        return [await queue.get() for _ in range(len(queue))]

    assert run_virtual(main) == ["a", "b", "c"]


def test_a_key_is_never_processed_by_two_workers() -> None:
    async def main(env: Env) -> None:
        queue = WorkQueue(env)
        queue.add("a")
        assert await queue.get() == "a"
        queue.add("a")
        assert len(queue) == 0
        queue.done("a")
        assert await queue.get() == "a"
        queue.done("a")
        assert len(queue) == 0

    run_virtual(main)


def test_the_earliest_of_several_delays_counts() -> None:
    async def main(env: Env) -> list[tuple[str, float]]:
        queue = WorkQueue(env)
        queue.add_after("late", 30)
        queue.add_after("a", 20)
        queue.add_after("a", 10)
        queue.add_after("a", 40)
        found = []
        for _ in range(2):
            key = await queue.get()
            queue.done(key)
            found.append((key, round(env.clock.monotonic(), 3)))
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(100):
                await queue.get()
        return found

    assert run_virtual(main) == [("a", 10.0), ("late", 30.0)]


def test_the_backoff_doubles_until_forget() -> None:
    async def main(env: Env) -> list[float]:
        queue = WorkQueue(env)
        waits = []
        for _ in range(6):
            before = env.clock.monotonic()
            queue.add_rate_limited("a")
            queue.done(await queue.get())
            waits.append(round(env.clock.monotonic() - before, 4))
        assert queue.retries("a") == 6
        queue.forget("a")
        assert queue.retries("a") == 0
        return waits

    assert run_virtual(main) == [0.005, 0.01, 0.02, 0.04, 0.08, 0.16]


def test_a_canceled_worker_loses_no_key() -> None:
    async def main(env: Env) -> None:
        queue = WorkQueue(env)
        first, second = asyncio.ensure_future(queue.get()), asyncio.ensure_future(queue.get())
        await asyncio.sleep(0)
        queue.add("a")
        first.cancel()
        assert await second == "a"

    run_virtual(main)


def test_after_shut_down_the_remaining_keys_are_processed_and_no_more_accepted() -> None:
    async def main(env: Env) -> None:
        queue = WorkQueue(env)
        waiting = asyncio.ensure_future(queue.get())
        await asyncio.sleep(0)
        queue.add("a")
        queue.add_after("never", 5)
        queue.shut_down()
        queue.add("b")
        assert await waiting == "a"
        with pytest.raises(ShutDown):
            await queue.get()

    run_virtual(main)


def test_namespaces_take_turns() -> None:
    async def main(env: Env) -> list[str]:
        queue = WorkQueue(env)
        for key in ("big/1", "big/2", "big/3", "small/1", "node", "small/2"):
            queue.add(key)
        return [await queue.get() for _ in range(len(queue))]

    assert run_virtual(main) == ["big/1", "small/1", "node", "big/2", "small/2", "big/3"]


def test_the_failures_of_one_namespace_do_not_delay_the_retries_of_another() -> None:
    async def main(env: Env) -> None:
        queue = WorkQueue(env)
        for key in (*(f"big/{number}" for number in range(200)), "small/a"):
            queue.add_rate_limited(key)
        while await queue.get() != "small/a":
            pass
        assert env.clock.monotonic() < 0.01

    run_virtual(main)


def test_canceled_delays_leave_nothing_in_the_queue() -> None:
    async def main(env: Env) -> None:
        queue = WorkQueue(env)
        queue.add_after("stays", 2000)
        for number in range(100):
            queue.add_after(str(number), 1000)
            queue.cancel_delay(str(number))
        assert len(queue._delayed) <= 2
        assert await queue.get() == "stays"

    run_virtual(main)


def test_the_slow_keys_of_one_namespace_leave_a_worker_for_the_others() -> None:
    started: list[str] = []

    async def sync(key: str) -> None:
        started.append(key)
        await asyncio.Event().wait()

    async def main(env: Env) -> None:
        worker = KeyWorker("test", env, sync, tasks=2)
        running = asyncio.create_task(worker.run())
        for key in ("slow/1", "slow/2", "slow/3", "other/1"):
            worker.queue.add(key)
            await asyncio.sleep(1)
        running.cancel()

    run_virtual(main)
    assert started == ["slow/1", "slow/2", "other/1"]
