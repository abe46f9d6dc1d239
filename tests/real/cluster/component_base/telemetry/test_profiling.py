"""/debug/pprof shows what a running program does, without stopping it."""

import asyncio

import pytest

from k8sfromscratch.api.errors import TooManyRequests
from k8sfromscratch.component_base.telemetry.profiling import Profiling
from tests.support.cluster.component_base.profiling import ask, play


def test_a_second_profile_at_the_same_time_is_rejected() -> None:
    async def test(profiling: Profiling) -> None:
        first = asyncio.create_task(ask(profiling, "/debug/pprof/profile", seconds="1"))
        await asyncio.sleep(0)
        with pytest.raises(TooManyRequests):
            await ask(profiling, "/debug/pprof/profile", seconds="1")
        await first
        await ask(profiling, "/debug/pprof/profile", seconds="1")

    play(test)
