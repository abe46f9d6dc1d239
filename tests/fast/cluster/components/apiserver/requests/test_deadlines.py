"""Tests the time limit of requests, also if several of them expire at the same time."""

import asyncio

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.published.paths import Paths
from k8sfromscratch.components.apiserver.requests.deadlines import Deadlines
from k8sfromscratch.components.apiserver.requests.terminations import TimeLimitExceeded
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi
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


@pytest.mark.parametrize(
    ("timeout", "status"), [("invalid", 400), ("5", 400), ("5s", 200), ("3m", 200), ("0", 200), ("-1s", 200), ("", 200)]
)
def test_the_parameter_timeout_must_be_a_duration(with_api: RunWithApi, timeout: str, status: int) -> None:
    async def test(api: Api) -> None:
        for path in ("/version", "/api/v1/namespaces/default"):
            answer = await api.json("GET", path, timeout=timeout, status=status)
            assert status == 200 or answer["message"].startswith("invalid timeout specified in the request URL")
        async with api.watch("/api/v1/namespaces", timeout=timeout) as events:
            assert (await events.next())["type"] == "ADDED"

    with_api(test)


@pytest.mark.parametrize(("timeout", "limit_s"), [("1.5s", 1.5), ("0s", 60), ("3m", 60)])
def test_a_client_can_only_shorten_the_time_limit(
    with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch, timeout: str, limit_s: float
) -> None:
    async def test(api: Api) -> None:
        monkeypatch.setattr(Paths, "respond", lambda *_: asyncio.sleep(1000))
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        await api.json("GET", "/version", timeout=timeout, status=504)
        assert loop.time() - started_s == pytest.approx(limit_s, abs=0.1)

    with_api(test)
