"""Generated fleets with a worker that dies or hangs at each step, and the upgrade of 500 machines in virtual time."""

import random
import resource
import time
from collections.abc import Callable

import pytest

from tests.support.effort import choose
from tests.support.fake_machines.applications import START_S
from tests.support.fake_machines.site import NEXT_RELEASE, PAUSE_S, Site
from tests.support.provisioner.on_fakes.applications import Command
from tests.support.provisioner.on_fakes.fleets import COMMANDS, DELAY_S, fleet, play
from tests.support.seeds import list_seeds

__all__ = ["fleet"]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", list_seeds(choose(1, search=5)))
@pytest.mark.parametrize("prepare", COMMANDS)
def test_no_batch_takes_a_last_replica_and_the_next_apply_completes(
    fleet: Site, prepare: Callable[[Site], Command], seed: int
) -> None:
    play(fleet, prepare, seed, steps_max=1000)


@pytest.mark.timeout(3600)
def test_an_upgrade_of_500_machines_with_15000_pods_takes_five_minutes(empty: Site) -> None:
    """The memory is that of the whole process, with the fake machines. Run the test alone to read it."""
    site, rng = empty, random.Random(0)
    workers = [f"worker-{number}" for number in range(1, 498)]
    site.delay_s, site.is_checked, site.settings["pod_cidr"] = DELAY_S, False, "10.244.0.0/15"
    site.list_machines("master-1", "master-2", "master-3", *workers)
    site.apply()
    applications = site.world.applications
    for count, replicas in ((3000, 2), (1000, 3), (300, 10), (30, 100)):
        for number in range(count):
            applications.create(name := f"app-{replicas}-{number}", replicas, has_volume=False)
            for replica, node in zip(applications.replicas[-replicas:], rng.sample(workers, replicas), strict=True):
                replica.node = node
            if number % 2:
                applications.budgets[name] = max(replicas // 4, 1)
    applications.advance(site.world, START_S)
    assert len(applications.list_serving(site.world)) == 15000

    site.release, began_s, processor_s = NEXT_RELEASE, site.elapsed_s + PAUSE_S, time.process_time()
    site.apply()
    took_s, peak_mib = site.elapsed_s - began_s, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
    print(
        f"{took_s:.0f} s of virtual time, {len(site.list_calls('read_workloads'))} readings of all pods,"
        f" {time.process_time() - processor_s:.0f} s of processor time, {peak_mib} MiB"
    )
    assert all(host.code == NEXT_RELEASE and host.journal is None for host in site.world.hosts.values())
    assert took_s <= 300
