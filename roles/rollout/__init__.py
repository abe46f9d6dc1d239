"""Role that changes a running cluster one machine at a time, and goes back if it is not healthy afterwards.

    other roles: write files, prepare code ─► `rollout`: masters, workers ─► add-ons, checks ─► `finish_rollout`
                                                   └──────────── not healthy ────────────┴─► all machines go back

The other roles start services that do not run, and leave all restarts to this one (`roles.lib.pending`). A deploy that
uses them must therefore call `rollout` after them, and `finish_rollout` at its end. It reads no data.
"""

import shlex
from collections.abc import Callable, Generator
from typing import Any

from pyinfra.api import operation
from pyinfra.context import host, inventory, state

from k8sfromscratch.core.lifecycle.rollout import KUBELET, check_way_back, describe_effect
from k8sfromscratch.roles.addons import DIRECTORY, SCRIPT
from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.cluster import masters, node_of
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.facts import CommandSucceeds
from k8sfromscratch.roles.lib.installed_code import Installed, change_release
from k8sfromscratch.roles.lib.pending import forget_pending, get_pending, is_rolling
from k8sfromscratch.roles.lib.plan import announce, note
from k8sfromscratch.roles.lib.remote import StepFailed, once, run_on, run_on_all, run_once
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.services import DROP_INS, STOPPED
from k8sfromscratch.roles.rollout.machines import (
    MachineBroken,
    list_machines,
    read_histories,
    roll_back,
    roll_forward,
    wait_until_healthy,
)


@role("Rollout")
def rollout() -> None:
    """Restarts services and switches to new code, one machine at a time. Call it on all machines, after `node`."""
    restarts(name="Restart one machine at a time")


@role("Rollout")
def finish_rollout() -> None:
    """Runs the checks that had to wait for the restarts, and records the state to which a later deployment goes back."""
    confirmed(name="The cluster is healthy")


def is_first_installation() -> bool:
    """Returns whether the current host was no node yet when the role `base` read it, or is restored.

    The first nodes need the add-ons' permissions, also after an interrupted installation.
    """
    installed = host.data.get("installed_code", Installed())
    return KUBELET not in installed.units or installed.is_restored


def is_partial_upgrade() -> bool:
    """Returns whether the current master gets new code or add-ons while machines take no part. They lack the new image.

    The master can have its code from an earlier run with `--limit`. Its manifests then still name the earlier image.
    """
    current = host.data.get("installed_code", Installed()).current
    if current is None or len(list_machines()) == len(inventory):
        return False
    artifacts = get_artifacts()
    search = f"grep -qF {shlex.quote(artifacts.image('addons').reference)} {DIRECTORY}/*.yaml"
    if current.identity == artifacts.environment.identity and host.get_fact(CommandSucceeds, check=search):
        return False
    note("the add-ons keep their version until a deployment reaches all machines")
    return True


@operation()
def restarts() -> Generator[Any, None, None]:
    pending = get_pending()
    for unit, reason in pending.reasons.items():
        effect = describe_effect(unit, masters=len(masters()), is_drained=pending.needs_drain)
        announce(*(("start", unit) if reason == STOPPED else ("restart", unit, f"{reason}; {effect}")))
    for path in pending.drop_ins:
        announce("delete", path, f"a copy stays in {DROP_INS}")
    if pending.has_work and not pending.units:
        announce("check", "the services that an interrupted deployment has restarted")
    yield from once._inner(lambda: _go_back_on_failure(roll_forward), lambda: pending.has_work)


@operation()
def confirmed() -> Generator[str, None, None]:
    """Waiting and recording are not changes, so this yields a command only to fail."""
    if state.is_executing:
        yield from run_once(_confirm)


def _confirm() -> None:
    def check_all() -> None:
        run_on_all(lambda each: wait_until_healthy(each, get_pending(each.name).checks), list_machines())
        for machine in list_machines():
            for check in get_pending(machine.name).cluster_checks:
                try:
                    check()
                except StepFailed as error:
                    raise MachineBroken(machine, error) from error

    if is_rolling() and len(list_machines()) == len(inventory):
        _go_back_on_failure(check_all)
    elif is_rolling():
        check_all()  # the cause of a failure may be a machine that takes no part
    forget_pending()
    commit_all()


def commit_all() -> None:
    """Records on all machines that they are healthy as they are."""
    run_on_all(lambda each: change_release(each, "commit"), list_machines())


def restore_addons() -> None:
    """Applies the manifests that have gone back with the first master. Those of other masters can be outdated."""
    for first in (each for each in list_machines() if node_of(each) == masters()[0]):
        run_on(first, f"{PYTHON} {SCRIPT} {DIRECTORY}/*.yaml")
        run_on(first, f"{PYTHON} {SCRIPT} --remove-policies {DIRECTORY}")


def _go_back_on_failure(work: Callable[[], None]) -> None:
    try:
        work()
    except MachineBroken as error:
        # The progress shows only the last lines, so the first one follows the service's log again.
        headline = str(error).partition("\n")[0].removesuffix("; end of its log:")
        raise StepFailed(f"{error}\n{headline}\n{_go_back(error.machine)}") from error


def _go_back(broken: str) -> str:
    """Returns the result for the user."""
    try:
        histories = read_histories()
        changed = {name: history for name, (_, _, history) in histories.items() if history.is_unfinished}
        if problem := check_way_back(changed):
            return f"The deployment cannot go back: {problem}"
        roll_back(list(reversed(changed)), histories, first=broken if broken in changed else "")
        restore_addons()
        commit_all()
    except StepFailed as error:
        return f"Going back has failed too: {error}\nRepair the cause. Then deploy again, or run `kfs cluster rollback`"
    lasting = "; ".join(step for each in inventory for step in get_pending(each.name).lasting_steps)
    result = f"but these steps remain done: {lasting}" if lasting else "and the cluster runs as before"
    return f"The deployment has gone back on {', '.join(changed) or 'no machine'}, {result}. Repair the cause and deploy again"
