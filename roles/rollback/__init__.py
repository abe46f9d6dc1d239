"""Returns the cluster to the version before its last upgrade, or takes an interrupted deployment back.

    pyinfra INVENTORY k8sfromscratch.roles.rollback.rollback

Each machine has kept its earlier code, units and settings (`roles.lib.switch_program`), so the control host does not need that
version. The user's objects, keys and certificates stay as they are. It reads no data.
"""

from collections.abc import Generator
from typing import Any

from pyinfra.api import operation
from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import host, inventory, state

from k8sfromscratch.core.lifecycle.rollout import plan_rollback
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.lib.cluster import node_of
from k8sfromscratch.roles.lib.lock import hold_lock
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.remote import StepFailed, once
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.rollout import commit_all, restore_addons
from k8sfromscratch.roles.rollout.machines import read_histories, roll_back


@role("Rollback")
def rollback() -> None:
    if missing := [each.name for each in inventory if each not in state.active_hosts]:
        raise PyinfraError(
            f"a rollback needs all machines, so that no node stays newer than the masters: start {', '.join(missing)},"
            " and use no --limit"
        )
    hold_lock()
    earlier_version(name="Go back one machine at a time")


@operation()
def earlier_version() -> Generator[Any, None, None]:
    if not state.is_executing:
        try:
            histories, names = _plan()
        except StepFailed as error:
            raise PyinfraError(str(error)) from error
        if (name := node_of(host).name) not in names:
            return
        history = histories[name][2]
        announce("restore", f"k8sfromscratch {history.earlier or history.current}", "its services restart")
    yield from once._inner(_go_back)


def _plan() -> tuple[dict, list[str]]:
    histories = read_histories()
    names = plan_rollback({name: history for name, (_, _, history) in histories.items()})
    if isinstance(names, str):
        raise StepFailed(f"the rollback stops before any change: {names}")
    return histories, names


def _go_back() -> None:
    histories, names = _plan()
    roll_back(names, histories)
    restore_addons()
    commit_all()
    history = histories[names[-1]][2]
    notify(
        f"The cluster runs {history.earlier or history.current} again. The next deployment installs this host's version"
    )
