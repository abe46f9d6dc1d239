"""Long work pauses or runs in a thread, and its owners take turns."""

import asyncio
import gc
import threading
import weakref
from collections.abc import Iterator
from contextlib import suppress

import pytest

from k8sfromscratch.component_base import long_work
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX, SLICE_STEPS, collect, offload, run_sized
from tests.support.faults.virtual import run_virtual

_WAIT_S = 60


def test_one_slice_runs_in_each_turn_and_an_owner_with_many_tasks_gets_no_more() -> None:
    steps: list[str] = []

    def count(owner: str) -> Iterator[int | None]:
        for step in range(10 * SLICE_STEPS):
            steps.append(owner)
            yield step if step % 2 else None

    async def work(owner: str) -> list[int]:
        long_work.set_owner(owner)
        return await collect(count(owner))

    async def main(_: Env) -> None:
        tasks = [asyncio.create_task(work(owner)) for owner in ["many"] * 20 + ["one"]]
        await asyncio.sleep(0)
        tasks[0].cancel()
        steps.clear()
        while not tasks[-1].done():
            before = len(steps)
            await asyncio.sleep(0)
            assert len(steps) - before <= SLICE_STEPS
        assert steps.count("many") <= 3 * steps.count("one")
        assert await asyncio.gather(*tasks[1:]) == [list(range(1, 10 * SLICE_STEPS, 2))] * 20
        assert not long_work.has_long_work()

    run_virtual(main)


def test_only_large_input_leaves_the_loop_and_shared_state_is_read_on_it() -> None:
    async def main() -> None:
        here = threading.get_ident()
        assert await run_sized(INLINE_BYTES_MAX, threading.get_ident) == here
        assert await run_sized(INLINE_BYTES_MAX + 1, threading.get_ident) != here
        assert await offload(long_work.call_on_loop, threading.get_ident) == here
        with pytest.raises(ValueError, match="invalid literal"):
            await offload(int, "x")

    asyncio.run(main())


def test_virtual_time_needs_no_thread() -> None:
    assert run_virtual(lambda _: offload(threading.get_ident)) == threading.get_ident()


def test_a_privileged_owner_gets_a_thread_while_others_have_all() -> None:
    async def main() -> None:
        released = threading.Event()

        async def block(owner: str) -> bool:
            long_work.set_owner(owner)
            return await offload(released.wait, _WAIT_S)

        blocked = asyncio.gather(*(block(str(number)) for number in range(long_work.THREADS_MAX)))
        await asyncio.sleep(0)
        long_work.set_owner(long_work.PRIVILEGED + "a")
        await offload(released.set)
        assert all(await blocked)

    asyncio.run(main())


def test_an_owner_keeps_its_one_thread_after_a_cancellation_and_delays_no_other_owner() -> None:
    async def main() -> None:
        started, released = threading.Event(), threading.Event()
        calls: list[str] = []

        def block() -> None:
            started.set()
            assert released.wait(_WAIT_S)

        async def work(owner: str, *names: str) -> None:
            long_work.set_owner(owner)
            for name in names:
                await offload(calls.append, name)

        long_work.set_owner("a")
        blocked = asyncio.create_task(offload(block))
        assert await asyncio.to_thread(started.wait, _WAIT_S)
        blocked.cancel()
        later = asyncio.gather(work("a", "first 1", "first 2"), work("a", "second 1", "second 2"))
        await work("b", "other")
        released.set()
        await later
        assert calls == ["other", "first 1", "first 2", "second 1", "second 2"]

    asyncio.run(main())


def test_a_failed_call_frees_its_input_without_a_garbage_collection() -> None:
    class Body:
        pass

    def reject(body: Body) -> None:
        raise ValueError("rejected")

    async def main() -> bool:
        body, freed = Body(), threading.Event()
        weakref.finalize(body, freed.set)
        with suppress(ValueError):
            await offload(reject, body)
        del body
        return await asyncio.to_thread(freed.wait, _WAIT_S)

    gc.disable()
    try:
        assert asyncio.run(main()), "only the garbage collector would free the argument"
    finally:
        gc.enable()
