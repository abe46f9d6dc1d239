"""`simulate`: runs a controller and a cluster together on virtual time, with faults that a seed reproduces.

    simulate(scenario) ──► for each seed: new event loop, new cluster ──► scenario(cluster) ──► the first failure ends it

Everything runs in one thread on one event loop (`component_base.virtual_time.network`). The seed determines the latencies, the random
names and the faults, and thus the order of all events. A run that failed therefore fails again with the same seed.
"""

import asyncio
import contextvars
import os
import random
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from k8sfromscratch.component_base.clock import Env, LoopClock
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.component_base.virtual_time.network import NetworkedLoop
from k8sfromscratch.components.kubelet.simulated.decisions.faults import Faults
from k8sfromscratch.embedded.cluster import Settings, cluster
from k8sfromscratch.embedded.python_api.default_kubeconfig import default_kubeconfig
from k8sfromscratch.embedded.python_api.errors import NotInTime
from k8sfromscratch.embedded.python_api.hosted import Hosted
from k8sfromscratch.embedded.python_api.operations import AsyncCluster

Scenario = Callable[[AsyncCluster], Awaitable[object]]

SEEDS = 10
EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
"""The cluster's time at the start of each run."""
SEED_VARIABLE = "KFS_SEED"

_is_scenario: contextvars.ContextVar[bool] = contextvars.ContextVar("is_scenario", default=False)


def simulate(
    scenario: Scenario,
    *,
    seeds: Iterable[int] = range(SEEDS),
    faults: Faults | None = Faults(),
    nodes: int = 1,
    timeout_s: float = 3600.0,
) -> None:
    """Calls `scenario(cluster)` once for each seed, each time with a new cluster. Raises the error of the first run that
    fails, with a note that contains its seed.

    seeds       the environment variable KFS_SEED replaces them by one seed, to repeat a run
    faults      faults of all clients that use the kubeconfig; None means none. The run's seed replaces theirs.
    nodes       number of simulated nodes
    timeout_s   limit for the virtual time of a run

    The scenario starts the controller as a task of the event loop, with any asynchronous client. KUBECONFIG names the
    cluster's kubeconfig. `asyncio.sleep` returns as soon as nothing else is left to do before its end. Tasks that still
    run when the scenario returns are canceled.
    """
    if SEED_VARIABLE in os.environ:
        seeds = (int(os.environ[SEED_VARIABLE]),)
    for seed in seeds:
        state = random.getstate()
        random.seed(seed)
        try:
            with asyncio.Runner(loop_factory=lambda seed=seed: NetworkedLoop(seed)) as runner:  # type: ignore[misc]
                chosen = replace(faults, seed=seed) if faults is not None else None
                runner.run(_run(scenario, seed, chosen, timeout_s, nodes=nodes))
        except BaseException as error:
            error.add_note(f"The run with the seed {seed} failed. {SEED_VARIABLE}={seed} repeats only this run.")
            raise
        finally:
            random.setstate(state)


async def _run(scenario: Scenario, seed: int, faults: Faults | None, timeout_s: float, *, nodes: int) -> None:
    env = Env(LoopClock(EPOCH), random.Random(seed))
    with temporary_folder() as folder:
        hosted = Hosted(cluster(Settings(folder, "administrator", nodes=nodes, adopts_nodes=True), env))
        running = await hosted.start()
        try:
            simulated = AsyncCluster(running)
            with default_kubeconfig(running.kubeconfig):
                if faults is None:
                    await _play(scenario, simulated, timeout_s)
                else:
                    with simulated.inject(faults):
                        await _play(scenario, simulated, timeout_s)
        finally:
            await hosted.stop()


async def _play(scenario: Scenario, simulated: AsyncCluster, timeout_s: float) -> None:
    """Runs the scenario in a task, and cancels the tasks that it has left."""
    tasks: set[asyncio.Task[Any]] = set()

    def create_task(loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> "asyncio.Task[Any]":
        task = asyncio.Task(coroutine, loop=loop, **options)
        if _is_scenario.get():
            tasks.add(task)
            task.add_done_callback(tasks.discard)
        return task

    async def play() -> None:
        _is_scenario.set(True)
        await scenario(simulated)

    asyncio.get_running_loop().set_task_factory(create_task)
    playing = asyncio.create_task(play(), name="scenario")
    try:
        async with asyncio.timeout(timeout_s):
            await playing
    except TimeoutError as error:
        if playing.cancelled():
            raise NotInTime(f"the scenario has not ended after {timeout_s:g} s of virtual time") from error
        raise
    finally:
        left = list(tasks)
        for task in left:
            task.cancel()
        if left:
            await asyncio.wait(left)
