"""Supervision of long-lived tasks: restart, reports while they fail, and fatal errors."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.supervision import PAUSE_MAX_S, Supervisor, TaskFailed
from k8sfromscratch.component_base.telemetry.health import report, task_check
from tests.support.faults.virtual import run_virtual

pytestmark = pytest.mark.filterwarnings("error")


async def fail() -> None:
    raise KeyError("type")


async def end() -> None:
    return


async def cancel_itself() -> None:
    raise asyncio.CancelledError


def failing(
    times: int, how: Callable[[], Awaitable[None]], began: list[float], env: Env
) -> Callable[[], Awaitable[None]]:
    async def run() -> None:
        began.append(env.clock.monotonic())
        if len(began) <= times:
            await how()
        else:
            await asyncio.get_running_loop().create_future()

    return run


@pytest.mark.parametrize("how", [fail, end, cancel_itself])
def test_an_ended_task_is_restarted_and_reported_until_it_has_recovered(how: Callable[[], Awaitable[None]]) -> None:
    async def main(env: Env) -> None:
        began: list[float] = []
        async with Supervisor(env, "test") as tasks:
            tasks.start("work", failing(3, how, began, env))
            await asyncio.sleep(0.5)
            for path in ("/livez", "/readyz", "/healthz"):
                answer = report(Request("GET", path, {}, {}, b""), task_check(env))
                assert answer.status == 500 and b"[-]background-tasks failed: test: work ended" in answer.body
            await asyncio.sleep(60)
            assert began == pytest.approx([0, 1, 3, 7], abs=0.01)
            assert env.failures == {}

    run_virtual(main)


def test_a_task_that_always_fails_stays_reported_and_is_retried() -> None:
    async def main(env: Env) -> None:
        began: list[float] = []
        async with Supervisor(env, "test") as tasks:
            tasks.start("work", failing(10**6, fail, began, env))
            for _ in range(600):
                await asyncio.sleep(1)
                assert env.failures
            assert began[-1] - began[-2] == pytest.approx(PAUSE_MAX_S, abs=0.01)
        assert env.failures == {}, "a task that was stopped is no failure"

    run_virtual(main)


def test_a_task_that_cannot_be_restarted_ends_its_component() -> None:
    async def main(env: Env) -> None:
        async with Supervisor(env, "test") as tasks:
            tasks.start("other", failing(0, fail, [], env))
            tasks.start("work", fail, restart=False)
            await tasks.wait()

    with pytest.raises(TaskFailed, match="test: work ended: KeyError: 'type'"):
        run_virtual(main)


def test_a_fatal_error_ends_the_component_with_its_own_message() -> None:
    async def refuse() -> None:
        raise ExceptionGroup("tasks", [StartError("the file x is missing")])

    async def main(env: Env) -> None:
        async with Supervisor(env, "test") as tasks:
            tasks.start("work", refuse)
            await tasks.wait()

    with pytest.raises(StartError, match="the file x is missing"):
        run_virtual(main)


def test_stopping_awaits_the_end_of_every_task() -> None:
    ended = []

    async def main(env: Env) -> None:
        async def work() -> None:
            try:
                await asyncio.get_running_loop().create_future()
            finally:
                await asyncio.sleep(1)
                ended.append(True)

        async with Supervisor(env, "test") as tasks:
            tasks.start("work", work)
            await asyncio.sleep(0)

    run_virtual(main)
    assert ended == [True]
