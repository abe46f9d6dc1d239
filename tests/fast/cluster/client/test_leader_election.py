import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from k8sfromscratch.api.registry import LEASES
from k8sfromscratch.client import Client, LeaderElector, LostLease
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.scheduler.config import SchedulerFlags


class Candidate:
    """Competes for the lease `test`, and records when it was the leader."""

    def __init__(self, world: Any, client: Client, name: str) -> None:
        self._clock = world.env.clock
        self.began_at = self.ended_at = float("inf")
        self.task = asyncio.ensure_future(LeaderElector(client, world.env, "test", identity=name).run(self._work))

    async def _work(self, client: Client) -> None:
        self.began_at = self._clock.monotonic()
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            self.ended_at = self._clock.monotonic()

    async def stop(self) -> None:
        self.task.cancel()
        await asyncio.wait([self.task])


def test_only_one_process_leads_and_a_released_lease_is_taken_at_once(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        first = Candidate(world, world.client, "a")
        await asyncio.sleep(1)
        second = Candidate(world, world.client, "b")
        await asyncio.sleep(120)
        assert first.began_at < 1 and second.began_at == float("inf")
        await first.stop()
        await asyncio.sleep(5)
        assert second.began_at < 126
        spec = (await world.client.get(LEASES, "test", "kube-system"))["spec"]
        assert (spec["holderIdentity"], spec["leaseTransitions"]) == ("b", 1)
        await second.stop()

    virtually(story)


@pytest.mark.parametrize("fault", ["refuse", "hang", "lose answers"])
def test_a_leader_that_cannot_renew_stops_before_the_next_one_begins(virtually: Callable, fault: str) -> None:
    async def story(world: Any) -> None:
        first = Candidate(world, world.distant, "a")
        await asyncio.sleep(10)
        second = Candidate(world, world.client, "b")
        await asyncio.sleep(5)
        world.network.fault = fault
        with pytest.raises(LostLease, match="kube-system/test could not be renewed for 10"):
            await first.task
        assert first.ended_at <= 15 + 10 and second.began_at == float("inf")
        await asyncio.sleep(20)
        assert first.ended_at < second.began_at < 45
        await second.stop()

    virtually(story)


def test_a_short_outage_does_not_end_the_leadership(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        leader = Candidate(world, world.distant, "a")
        await asyncio.sleep(10)
        world.network.fault = "hang"
        await asyncio.sleep(1)
        world.network.fault = "refuse"
        await asyncio.sleep(5)
        world.network.fault = None
        await asyncio.sleep(60)
        assert not leader.task.done()
        await leader.stop()

    virtually(story)


def test_failed_work_releases_the_lease_and_raises_its_error(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        async def fails(client: Client) -> None:
            raise RuntimeError("planted")

        with pytest.raises(RuntimeError, match="planted"):
            await LeaderElector(world.client, world.env, "test", identity="a").run(fails)
        assert (await world.client.get(LEASES, "test", "kube-system"))["spec"]["holderIdentity"] == ""

    virtually(story)


def test_a_hanging_server_does_not_delay_the_end(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        leader = Candidate(world, world.distant, "a")
        await asyncio.sleep(10)
        world.network.fault = "hang"
        before = world.env.clock.monotonic()
        await leader.stop()
        assert world.env.clock.monotonic() - before < 3

    virtually(story)


def test_invalid_durations_are_rejected(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        with pytest.raises(ValueError, match="longer than the renew deadline"):
            LeaderElector(world.client, world.env, "test", identity="a", lease_duration_s=10, renew_deadline_s=10)

    virtually(story)


def test_contradictory_flags_end_the_process_with_one_line(virtually: Callable) -> None:
    flags = SchedulerFlags.parse(["--leader-elect-lease-duration=5s"])

    async def story(world: Any) -> None:
        with pytest.raises(StartError, match=r"duration \(5s\) must be longer than the renew deadline \(10s\)"):
            LeaderElector.from_flags(world.client, world.env, flags)

    virtually(story)


@pytest.mark.parametrize("starts_after_s", [0.7, 1.5, 3.1, 5.0])
def test_a_candidate_leads_soon_after_the_apiserver_has_started(virtually: Callable, starts_after_s: float) -> None:
    async def story(world: Any) -> None:
        world.network.fault = "refuse"
        candidate = Candidate(world, world.distant, "a")
        await asyncio.sleep(starts_after_s)
        world.network.fault = None
        await asyncio.sleep(0.25)
        assert candidate.began_at < float("inf")
        await candidate.stop()

    virtually(story)
