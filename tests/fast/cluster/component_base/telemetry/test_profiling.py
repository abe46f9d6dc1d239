"""/debug/pprof shows what a running program does, without stopping it."""

import asyncio

import pytest

from k8sfromscratch.api.errors import ApiError, BadRequest, MethodNotAllowed
from k8sfromscratch.component_base.telemetry.profiling import Profiling
from tests.support.cluster.component_base.profiling import ask, play


def busy_work() -> int:
    """A busy loop in Python."""
    total = 0
    for number in range(20000):
        total += number
    return total


def test_a_profile_shows_the_busy_function() -> None:
    async def profile(profiling: Profiling) -> list[str]:
        asked = asyncio.create_task(ask(profiling, "/debug/pprof/profile", seconds="1"))
        while not asked.done():
            busy_work()
            await asyncio.sleep(0)
        return asked.result().splitlines()

    async def test(profiling: Profiling) -> None:
        lines: list[str] = []
        while not any(
            "busy_work" in line.split(";")[-1] for line in lines
        ):  # empty if the process got no processor time for a second
            lines = await profile(profiling)
        assert all(line.rpartition(" ")[2].isdigit() for line in lines)

    play(test)


def test_each_tasks_stack_is_listed() -> None:
    async def test(profiling: Profiling) -> None:
        async def waits_for_ever() -> None:
            await asyncio.Event().wait()

        waiting = asyncio.create_task(waits_for_ever(), name="the-one-that-waits")
        await asyncio.sleep(0)
        said = await ask(profiling, "/debug/pprof/goroutine")
        assert "the-one-that-waits" in said and "waits_for_ever" in said
        waiting.cancel()

    play(test)


@pytest.mark.parametrize(
    ("method", "seconds", "refusal"),
    [
        ("GET", "0", BadRequest),
        ("GET", "61", BadRequest),
        ("GET", "00019999", BadRequest),
        ("GET", "x", BadRequest),
        ("POST", "1", MethodNotAllowed),
    ],
)
def test_wrong_requests_are_rejected(method: str, seconds: str, refusal: type[ApiError]) -> None:
    async def test(profiling: Profiling) -> None:
        with pytest.raises(refusal):
            await ask(profiling, "/debug/pprof/profile", method=method, seconds=seconds)

    play(test)
