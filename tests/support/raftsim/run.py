"""Runs one seed: first with faults, then without: `python -m tests.support.raftsim --seed 7`."""

from tests.support.raftsim.clients import Clients
from tests.support.raftsim.nemesis import Nemesis, Upheaval
from tests.support.raftsim.world import CALM_UNTIL, STORM_UNTIL, World

UPHEAVAL_EVERY = 4
"""Every fourth seed concentrates on joint configuration changes."""


def run(seed: int) -> str:
    """Runs a simulation and returns the digest of its trace, which is equal for equal seeds. Raises AssertionError if
    an invariant is violated (checks.Violation or an assertion of the core).
    """
    world = World(seed)
    clients = Clients(world)
    (Upheaval if seed % UPHEAVAL_EVERY == UPHEAVAL_EVERY - 1 else Nemesis)(world)
    world.run(STORM_UNTIL)
    world.mend()
    world.run(CALM_UNTIL)
    world.agreed()
    for watcher in clients.watchers:
        world.checks.watched(watcher.number, 2, watcher.received, watcher.last)
    world.checks.histories()
    return world.digest
