"""Fleets of fake machines with applications and budgets, and workers that fail in the middle of a command."""

import itertools
import random
from collections.abc import Callable, Sequence
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.fake_machines.applications import START_S
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.applications import Command, prepare_drain, prepare_reboot, prepare_upgrade
from tests.support.provisioner.on_fakes.fixtures import install

WORKERS = tuple(f"worker-{number}" for number in range(1, 9))
FAULTS = {"dies": {"is_on": False}, "hangs": {"hangs": True}, "has a hung disk": {"has_hung_disk": True}}
DELAY_S = 0.03
DRAINS_MAY_STOP = {Code.WORKLOAD_AT_RISK, Code.DRAIN_FAILED, Code.WORKLOADS_MISSING}
"""If a replica is down with its machine, the other one must stay. Evicted pods may also need the machine's room."""


@pytest.fixture
def fleet(empty: Site) -> Site:
    """Eight workers, of which one may fail, and four may be in a batch."""
    return install(empty, ("master-1", *WORKERS))


def start(site: Site, name: str, nodes: Sequence[str], *, has_volume: bool = False) -> None:
    """Starts an application with a replica on each of the nodes."""
    applications = site.world.applications
    applications.create(name, len(nodes), has_volume=has_volume)
    for replica, node in zip(applications.replicas[-len(nodes) :], nodes, strict=True):
        replica.node = node
    applications.advance(site.world, START_S)


def damage(site: Site, fault: str, *names: str) -> None:
    for name in names:
        vars(site[name]).update(FAULTS[fault])


def repair(site: Site) -> None:
    for host in site.world.hosts.values():
        if not host.responds or host.has_hung_disk:
            vars(host).update(is_on=True, hangs=False, has_hung_disk=False)
            host.boot()


def prepare_rollback(site: Site) -> Command:
    prepare_upgrade(site)()
    return partial(site.run, tasks.rollback)


def prepare_broken_upgrade(site: Site) -> Command:
    site.world.broken_addons = NEXT_RELEASE.version
    return prepare_upgrade(site)


COMMANDS = (prepare_upgrade, prepare_drain, prepare_reboot, prepare_rollback, prepare_broken_upgrade)


def _populate(site: Site, rng: random.Random) -> None:
    for number in range(rng.randint(1, 6)):
        nodes = rng.sample(WORKERS, rng.choice((1, 2, 2, 3, 5)))
        start(site, f"app{number}", nodes, has_volume=rng.random() < 0.3)
        if len(nodes) > 1 and rng.random() < 0.5:
            site.world.applications.budgets[f"app{number}"] = rng.randint(1, len(nodes) - 1)
    spare = rng.choice((1, 2, 100))
    for name, node in site.store.nodes.items():
        node.pods_max = spare + sum(replica.node == name for replica in site.world.applications.replicas)
    site.settings["max_batch_size"] = rng.choice((2, "50%", "100%"))


def _watch_restarts(site: Site) -> None:
    """The fake checks a batch of drains itself."""
    restarting = [name for name in WORKERS if KUBELET in site[name].starting and site[name].responds]
    if site.network.calls[-1].method in ("switch", "undo"):
        site.network.violations += site.world.applications.check_batch(site.world, restarting)


def _attempt(site: Site, command: Command, fail: Callable[[], None], step: int) -> ProvisioningError | None:
    """Calls `fail` after the change with the number `step`."""
    numbers = itertools.count(1)

    def observe() -> None:
        _watch_restarts(site)
        if next(numbers) == step:
            fail()

    try:
        command(after={"*": observe})
    except ProvisioningError as error:
        return error
    return None


def play(site: Site, prepare: Callable[[Site], Command], seed: int, steps_max: int) -> None:
    """Runs a command on generated applications, and then lets a worker fail at up to `steps_max` of its changes."""
    rng = random.Random(f"{prepare.__name__} {seed}")
    _populate(site, rng)
    site.delay_s = DELAY_S
    command = prepare(site)
    saved = site.save()
    error = _attempt(site, command, lambda: None, 0)
    assert (error is not None) == (prepare is prepare_broken_upgrade), error
    steps = range(1, len(site.list_calls()) + 1)
    for step in sorted(rng.sample(steps, min(steps_max, len(steps)))):
        site.load(saved)
        victim, fault = rng.choice(WORKERS), rng.choice(sorted(FAULTS))
        try:
            error = _attempt(site, command, partial(damage, site, fault, victim), step)
            _judge(site, prepare, victim, error)
            _complete(site)
        except (AssertionError, ProvisioningError) as failure:
            raise AssertionError(f"{victim} {fault} at step {step}: {error}\n{str(failure)[:1500]}") from failure


def _judge(site: Site, prepare: Callable[[Site], Command], victim: str, error: ProvisioningError | None) -> None:
    others = [site[name] for name in site.listed if name != victim]
    assert {machine.name for machine in site.deployment.lost} <= {victim}
    assert error is not None or not site.deployment.lost, "the command has lost a worker, and succeeds"
    if error and DRAINS_MAY_STOP & {*error.codes} and prepare in (prepare_drain, prepare_reboot):
        return
    assert error is None or victim in str(error) or prepare is prepare_broken_upgrade
    assert len({(host.code, host.running[KUBELET].unit.flags.get("cgroup-driver")) for host in others}) == 1
    assert not any(host.journal for host in others)
    if prepare is prepare_reboot:
        assert all(host.boots == 1 for host in others) or Code.TOO_MANY_FAILED in error.codes
    if prepare in (prepare_rollback, prepare_broken_upgrade):
        assert others[0].code == RELEASE or site.store.addons == RELEASE.version, "the broken add-ons run"


def _complete(site: Site) -> None:
    repair(site)
    site.world.broken_addons = ""
    site.apply()
    site.require_health()
    site.world.applications.advance(site.world, START_S)
    site.require_applications()
