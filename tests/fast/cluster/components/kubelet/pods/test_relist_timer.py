"""How often the kubelet lists the containers in a minute, on virtual time."""

import asyncio
from contextlib import suppress
from itertools import pairwise

from k8sfromscratch.components.kubelet.pods.relist_timer import RelistTimer
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure
from tests.support.faults.virtual import run_virtual


def list_times_s(*, event_at_s: float = 1000, fails_at_s: float = 1000, took_s: float = 0) -> list[float]:
    """Returns the times of the lists in the kubelet's second minute."""

    async def main(env) -> list[float]:
        began_s, times_s = env.clock.monotonic(), []

        async def watch_events():
            if event_at_s < fails_at_s:
                await asyncio.sleep(event_at_s)
                yield
            await asyncio.sleep(began_s + fails_at_s - env.clock.monotonic())
            raise RuntimeFailure("no events")

        timer = RelistTimer(watch_events)
        with suppress(TimeoutError):
            async with asyncio.timeout(125), asyncio.TaskGroup() as tasks:
                tasks.create_task(timer.run())
                while True:
                    await timer.wait(took_s)
                    times_s.append(env.clock.monotonic() - began_s)
        return [each for each in times_s if 60.5 <= each < 120.5]

    return run_virtual(main)


def test_an_idle_runtime_is_listed_six_times() -> None:
    assert len(list_times_s()) == 6


def test_an_event_is_followed_by_ten_seconds_of_lists() -> None:
    times_s = list_times_s(event_at_s=63)
    assert 63 < times_s[0] < 63.5
    assert [round(later - earlier) for earlier, later in pairwise(times_s)] == [1] * 10 + [10] * 4


def test_a_runtime_without_events_is_listed_each_second() -> None:
    assert len(list_times_s(fails_at_s=0)) == 60
    assert len(list_times_s(fails_at_s=63)) == 58


def test_a_slow_runtime_is_listed_less_often() -> None:
    assert len(list_times_s(fails_at_s=0, took_s=1 / 3)) == 20
