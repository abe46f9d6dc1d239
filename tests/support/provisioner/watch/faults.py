"""Generates partitions, pauses and crashes of machines, and pauses and kills of `watch`. Then the cluster must recover."""

import asyncio
from pathlib import Path

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.provisioning.watch.decisions.repairs import REPAIRS_MAX
from tests.support.provisioner.watch.simulation import Killed, Simulation, simulate
from tests.support.provisioner.watch.world import WATCH

FAULTS = 5
RECOVERY_S = 1500
REPLICAS = {"db": 6, "stubborn": 3}
"""The pods of the second StatefulSet tolerate each taint. The user deletes them, also while their node is down."""


async def _disturb(simulation: Simulation) -> None:
    """Does one fault, and ends it unless it is a crash."""
    world, rng = simulation.world, simulation.rng
    name = rng.choice(simulation.listed)
    host = world.hosts[name]
    others = [other for other in (*simulation.listed, WATCH) if other != name]
    kind = rng.choice(("crash", "crash and break", "pause", "partition", "no input", "no output", "links", "cut watch"))
    links = {
        "partition": [link for other in others for link in ((name, other), (other, name))],
        "no input": [(other, name) for other in others],
        "no output": [(name, other) for other in others],
        "links": [tuple(rng.sample([name, *others], 2)) for _ in range(8)],
        "cut watch": [(other, WATCH) if len(name) % 2 else (WATCH, other) for other in simulation.listed],
    }.get(kind, [])
    if kind.startswith("crash"):
        # Nothing can repair a cluster without a quorum, or without two witnesses.
        down = [other for other in simulation.listed if not world.is_ready(other)]
        if len(down) < 2 and not (host.is_master and (down or simulation.journal.repair)):
            host.cut_power()
            host.is_broken = kind == "crash and break" and not host.has_data
        return
    world.blocked += links
    host.is_paused |= kind == "pause" and host.is_on
    await asyncio.sleep(rng.choice((5, 14, 20, 45, 100)))
    for link in links:
        world.blocked.remove(link)
    host.is_paused &= kind != "pause"


async def _generate(simulation: Simulation) -> None:
    rng = simulation.rng
    async with asyncio.TaskGroup() as faults:
        for _ in range(FAULTS):
            faults.create_task(_disturb(simulation))
            await asyncio.sleep(rng.choice((1, 10, 15, 25, 60)))
            try:
                await simulation.world.client.delete(PODS, f"stubborn-{rng.randrange(3)}", "default")
            except NotFound:
                continue


def run_faults(directory: Path, seed: int) -> list[str]:
    """Returns the effects of `watch`. Fails if a pod runs twice, data are deleted, or the cluster does not recover."""
    with simulate(directory, seed, workers=3) as simulation:
        world, rng = simulation.world, simulation.rng
        world.hosts[rng.choice(simulation.listed)].has_data = True
        simulation.create_stateful_set("db", REPLICAS["db"])
        simulation.create_stateful_set("stubborn", REPLICAS["stubborn"], tolerations=[{"operator": "Exists"}])
        simulation.watch(35)

        def interrupt() -> None:
            if rng.random() < 0.02:
                simulation.wait(rng.choice((0.5, 3, 20, 70)))
                if rng.random() < 0.7:
                    raise Killed

        def has_recovered() -> bool:
            return simulation.is_healthy() and len(world.list_running()) == sum(REPLICAS.values())

        simulation.interrupt = interrupt
        simulation.later(_generate(simulation))
        simulation.watch(RECOVERY_S, until=world.tasks[-1].done)
        simulation.interrupt = lambda: None
        simulation.watch(RECOVERY_S, until=has_recovered)
        journal = simulation.journal
        is_limited = any(len(journal.began_s.get(name, ())) == REPAIRS_MAX for name in journal.given_up)
        assert has_recovered() or is_limited, (simulation.effects, journal, world.hosts)
        return simulation.effects
