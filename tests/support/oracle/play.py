"""Runs scenarios on a control plane: first those that need it alone, then all others at the same time."""

import asyncio
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.errors import ApiError, NotFound
from tests.support.oracle.results import Result
from tests.support.oracle.trial import SHARED, Scenario, Trial
from tests.support.oracle.world import World

SCENARIO_MAX_S = 1800.0
AUTOSCALER_PERIOD_S = 2
"""Interval and stabilization window of autoscalers on both control planes."""
EVICTION_RATE = 10
"""Nodes per second, so that the failed nodes of several scenarios do not wait for each other."""


def choose_grace_s(scenarios: Sequence[Scenario]) -> int:
    """Returns the time after which a node without heartbeats counts as failed. Most runs save the heartbeats."""
    return 40 if any(scenario.has_heartbeats for scenario in scenarios) else 86400


@dataclass
class Player:
    """Runs each scenario in a namespace with its name."""

    world: World
    parallel: int
    timeout_factor: float = 1.0
    """Multiplies the waiting times."""

    async def play_all(self, scenarios: Sequence[Scenario]) -> dict[str, Result]:
        room = asyncio.Semaphore(self.parallel)

        async def play_queued(scenario: Scenario) -> tuple[str, Result]:
            async with room:
                return scenario.name, await self._play(scenario)

        results = {each.name: await self._play(each) for each in scenarios if each.is_alone}
        shared = [each for each in scenarios if not each.is_alone]
        if shared and SHARED not in self.world.kubelet.nodes:
            await self.world.kubelet.add_node(SHARED, {"pool": SHARED})
            await self.world.wait_for_node(SHARED)
        return results | dict(await asyncio.gather(*map(play_queued, shared)))

    async def _play(self, scenario: Scenario) -> Result:
        trial = self.world.spaces[scenario.name] = Trial(self.world, scenario, self.timeout_factor)
        started_at = self.world.clock.now()
        try:
            async with asyncio.timeout(SCENARIO_MAX_S):
                await trial.add("ns", trial.namespace)
                await trial.until(lambda: "default" in trial.all("sa"), SCENARIO_MAX_S)
                await scenario.story(trial)
        except (ApiError, LookupError, TimeoutError) as error:  # the controllers did not create what it expects
            trial.note("stopped by", repr(error))
        result = Result(started_at, trial.steps, trial.events() if scenario.has_events else [])
        await self._clean_up(trial, ("hpa", "rs", "job", "pod", "pvc") if scenario.is_alone else ("hpa",))
        if scenario.is_alone:
            await self._remove_cluster_wide(trial)
        return result

    async def _clean_up(self, trial: Trial, kinds: Sequence[str]) -> None:
        """Deletes objects that would disturb later scenarios. Deleting the namespace would cost upstream's programs
        more than the scenario.
        """
        trial.is_holding = False
        for kind in kinds:
            for name in list(trial.all(kind)):
                with suppress(NotFound):
                    await trial.delete(kind, name, grace_period_s=0)

    async def _remove_cluster_wide(self, trial: Trial) -> None:
        for kind, name in reversed(trial.cluster_wide):
            await trial.delete(kind, name)
        self.world.kubelet.nodes.clear()
        await trial.settle()


async def run_beside(
    main: Coroutine[Any, Any, dict[str, Result]], *others: Coroutine[Any, Any, None]
) -> dict[str, Result]:
    """Runs `others` until `main` returns. If one of them fails, the run fails."""
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(each) for each in others]
        results = await main
        for task in tasks:
            task.cancel()
    return results
