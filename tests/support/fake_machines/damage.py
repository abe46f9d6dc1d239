"""The damaged states of a site, and `play`, which lets an operator meet them.

A step is one piece of advice that the operator follows. `kfs cluster check` shows what remains, and is no step.
"""

import itertools
import random
import re
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.model.decisions.topology import QUOTA_BYTES
from tests.support.fake_machines.applications import START_S
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.operator import COMMANDS, RECIPIENT, Operator
from tests.support.fake_machines.site import Saved, Site

SHAPES = {
    "one machine": ("master-1",),
    "one master": ("master-1", "worker-1", "worker-2"),
    "three masters": ("master-1", "master-2", "master-3", "worker-1"),
}
OBJECTS = {"configmaps/orders": "17 orders"}
STEPS_MAX = 3
"""For each damage."""
FREE_STEPS = "`kfs cluster check`|--discard-volumes|Repair these workloads|Repair the other replicas"
"""A diagnosis, and the decisions about the data and the replicas of an application, are no steps."""
NOTHING_TO_REPAIR = "no machine has an earlier version|make room on another node, or add one"
"""These refusals have changed nothing, and also occur in a healthy cluster."""

Damage = Callable[[Operator, random.Random], None]


def _list_hosts(operator: Operator, role: str = "") -> list[Host]:
    return [operator.site[name] for name in operator.site.listed if name.startswith(role)]


def _power_off(operator: Operator, rng: random.Random, *, role: str, count: int = 1, is_lost: bool) -> None:
    for host in _list_hosts(operator, role)[:count]:
        host.is_on = False
        operator.lost |= {host.name} if is_lost else set()


def _set(operator: Operator, rng: random.Random, **fields: object) -> None:
    vars(rng.choice(_list_hosts(operator))).update(fields)


def _expire(operator: Operator, rng: random.Random) -> None:
    for host in _list_hosts(operator):
        host.expire_certificates()


def _fill_etcd(operator: Operator, rng: random.Random, *, field: str) -> None:
    for store in operator.site.world.stores.values():
        setattr(store, field, QUOTA_BYTES + 1)


def _edit(operator: Operator, rng: random.Random) -> None:
    if KUBELET in (host := rng.choice(_list_hosts(operator))).units:
        host.install_unit(KUBELET, host.units[KUBELET].replace("--kubeconfig=", "--by-hand --kubeconfig="))
        host.crashes[KUBELET] = "--by-hand"
        host.start(KUBELET)


def _delete_addons(operator: Operator, rng: random.Random) -> None:
    for store in operator.site.world.stores.values():
        store.addons = ""


class _Killed(Exception):
    pass


def _interrupt(operator: Operator, rng: random.Random, *, command: str, changes_per_machine: int) -> None:
    """Kills the command after a random one of its changes."""
    site, states = operator.site, list[Saved]()
    left = itertools.count(rng.randrange(changes_per_machine * len(site.listed)), -1)

    def kill() -> None:
        if next(left) <= 0:
            states.append(site.save())
            raise _Killed

    operator.options = {"after": {"*": kill}}
    with suppress(ProvisioningError, _Killed):
        COMMANDS[command](operator)
    operator.options = {}
    for state in states[:1]:
        elapsed_s = site.elapsed_s
        site.load(state)
        site.elapsed_s = elapsed_s


def _miss_changes(operator: Operator, rng: random.Random) -> None:
    host = rng.choice(_list_hosts(operator)[1:] or _list_hosts(operator))
    was_on, host.is_on = host.is_on, False
    operator.site.flags = {KUBELET: ("--max-pods=90",)}
    operator.attempt(partial(operator.apply, skip_unreachable=True))
    host.is_on = was_on


STATES: dict[str, Damage] = {
    "a worker is off": partial(_power_off, role="worker", is_lost=False),
    "a dead worker": partial(_power_off, role="worker", is_lost=True),
    "the first master is off": partial(_power_off, role="master", is_lost=False),
    "a dead first master": partial(_power_off, role="master", is_lost=True),
    "a lost quorum": partial(_power_off, role="master", count=2, is_lost=True),
    "a machine hangs": partial(_set, hangs=True),
    "etcd is full of history": partial(_fill_etcd, field="history_bytes"),
    "etcd is full of objects": partial(_fill_etcd, field="objects_bytes"),
    "a full disk": partial(_set, free_bytes=0),
    "expired certificates": _expire,
    "a wrong clock": partial(_set, clock_offset_s=3600),
    "an interrupted upgrade": partial(_interrupt, command="upgrade", changes_per_machine=3),
    "an interrupted rotation": partial(_interrupt, command="rotate", changes_per_machine=12),
    "an interrupted restore": partial(_interrupt, command="restore", changes_per_machine=8),
    "an interrupted reboot": partial(_interrupt, command="reboot", changes_per_machine=5),
    "an interrupted removal": partial(_interrupt, command="remove_worker", changes_per_machine=8),
    "an interrupted move": partial(_interrupt, command="move_volume", changes_per_machine=5),
    "an edited unit": _edit,
    "deleted add-ons": _delete_addons,
    "missed changes": _miss_changes,
}


@cache
def _install(shape: str) -> tuple[Saved, bytes]:
    """Returns a healthy site, and its backup."""
    with tempfile.TemporaryDirectory() as folder:
        site, file = Site(Path(folder, "home")), Path(folder, "backup")
        site.directory.mkdir()
        site.list_machines(*SHAPES[shape])
        site.apply()
        site.store.objects |= OBJECTS
        site.start_applications()
        site.run(lambda: tasks.backup(str(file), RECIPIENT))
        return site.save(), file.read_bytes()


def play(shape: str, rounds: Sequence[tuple[Sequence[str], str]], seed: object) -> None:
    """Each round has some of `STATES`, and one of `COMMANDS`. Raises AssertionError with all messages."""
    rng, (saved, backup) = random.Random(str(seed)), _install(shape)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "home").mkdir()
        operator = Operator(Site(Path(folder, "home")), Path(folder))
        operator.site.load(saved)
        operator.backup.write_bytes(backup)
        try:
            for states, command in rounds:
                operator.log.append(f"{', '.join(states)}: {command}")
                for state in states:
                    STATES[state](operator, rng)
                _repair(operator, operator.attempt(partial(COMMANDS[command], operator)), STEPS_MAX * len(states))
        except AssertionError as error:
            raise AssertionError("\n".join((shape, *operator.log, str(error)[:1500]))) from error


def _repair(operator: Operator, message: str, steps_max: int) -> None:
    site, message = operator.site, "" if re.search(NOTHING_TO_REPAIR, message) else message
    steps = 0
    seen = set()
    while message := message or operator.attempt(operator.check):
        start = len(operator.log)
        seen.add(message)
        message = operator.follow(message)
        steps += not re.search(FREE_STEPS, operator.log[start]) or message in seen
        assert steps <= steps_max, "the advice does not lead to a healthy cluster"
    site.require_health(site[next(iter(site.listed))].code)
    assert site.store.objects == OBJECTS and not site.store.has_alarm
    site.world.applications.advance(site.world, START_S)
    site.require_applications()
