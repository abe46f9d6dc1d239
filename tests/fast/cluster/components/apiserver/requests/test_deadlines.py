"""Tests the time limit of requests, also if several of them expire at the same time."""

import asyncio

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.requests.deadlines import Deadlines
from k8sfromscratch.components.apiserver.requests.terminations import TimeLimitExceeded
from tests.support.faults.virtual import run_virtual


def test_each_request_has_its_own_time_limit() -> None:
    async def main(env: Env) -> None:
        deadlines, ended_s = Deadlines(10), []

        async def request(begins_s: float, takes_s: float) -> str:
            await asyncio.sleep(begins_s)
            with deadlines.within():
                await asyncio.sleep(takes_s)
                return "done"

        requests = [asyncio.create_task(request(*one)) for one in ((0, 20), (3, 20), (4, 5), (30, 11))]
        for task in requests:
            task.add_done_callback(lambda _: ended_s.append(round(asyncio.get_running_loop().time())))
        ends = await asyncio.gather(*requests, return_exceptions=True)
        assert [type(end) for end in ends] == [TimeLimitExceeded, TimeLimitExceeded, str, TimeLimitExceeded]
        assert sorted(ended_s) == [9, 10, 13, 40]
        assert not deadlines._running

    run_virtual(main)


def test_a_cancellation_is_not_reported_as_a_timeout() -> None:
    async def main(env: Env) -> None:
        deadlines = Deadlines(10)

        async def request() -> None:
            with deadlines.within():
                await asyncio.sleep(20)

        task = asyncio.create_task(request())
        await asyncio.sleep(5)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        both = asyncio.create_task(request())
        asyncio.get_running_loop().call_later(10, both.cancel)
        with pytest.raises(asyncio.CancelledError):
            await both

    run_virtual(main)


def test_a_caught_timeout_does_not_affect_the_next_request() -> None:
    """Requests of the same connection run in the same task."""

    async def main(env: Env) -> None:
        deadlines = Deadlines(10)
        with pytest.raises(ValueError, match="planted"), deadlines.within():
            try:
                await asyncio.sleep(20)
            except asyncio.CancelledError as error:
                raise ValueError("planted") from error
        with pytest.raises(TimeLimitExceeded), deadlines.within():
            await asyncio.sleep(20)

    run_virtual(main)
