"""A lock on the machines, which keeps two deployments apart, also those from different control hosts.

The file /run/k8sfromscratch.lock names the holder and the process that serves its connection: the SSH server's process
for this login, or pyinfra itself with `@local`. The lock is held as long as this process runs. It therefore ends with
the deployment, however that ends, and needs no second connection and no time limit. After a network failure the SSH
server's process can remain, so the error names it.
"""

import os
import socket
from collections.abc import Callable
from contextlib import suppress

from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster.control_host import find_login, find_own_name
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed


def hold_lock(deployment: Deployment, *, with_survey: bool = False) -> None:
    """Locks all active machines until this process ends. Raises StepFailed if another deployment holds a lock.

    A dry run locks nothing, and names the holder in its plan. `with_survey` lets the same command read each worker
    (`Machine.survey`). Only the first call of a run has an effect.
    """
    deployment.remember(hold_lock, lambda: _lock_all(deployment, _lock_and_survey if with_survey else _lock))


def _lock_all(deployment: Deployment, lock: Callable[[Machine, str], str]) -> None:
    holder = "" if deployment.is_dry else _name_holder(deployment)
    machines = sorted(deployment.active, key=lambda machine: (not machine.is_master, machine.name))
    # The first machine is locked before the others, so that one of two simultaneous deployments gets all locks.
    for part in (machines[:1], machines[1:]):
        results = run_on_all(lambda machine: lock(machine, holder), part)
        problems = [problem for problem in results.values() if problem]
        if problems:
            if not deployment.is_dry:
                raise StepFailed(problems[0])
            deployment.report.notes.append(problems[0])
            return


def lock_again(machine: Machine) -> None:
    """Locks a machine after its reboot. Raises StepFailed."""
    if problem := _lock(machine, _name_holder(machine.deployment)):
        raise StepFailed(problem)


def _name_holder(deployment: Deployment) -> str:
    since = f"{deployment.clock.now():%Y-%m-%d %H:%M:%S} UTC"
    login = f"{find_login()}@{socket.gethostname()}"
    name = find_own_name(deployment.data)
    person = "" if login.startswith(name) else f" as {name}"
    return f"{login}{person} (process {os.getpid()}, since {since})"


def _lock_and_survey(machine: Machine, holder: str) -> str:
    """If the survey fails, the single calls follow, and report which of its parts has failed."""
    if not machine.is_master:
        deployment = machine.deployment
        modules = system.list_modules(machine.settings.backend)
        before_s = deployment.clock.now().timestamp()
        with suppress(StepFailed):
            machine.survey = machine.remote.survey(holder, modules, asks_server=not deployment.is_dry)
            machine.surveyed_s = before_s, deployment.clock.now().timestamp()
            return _describe_holder(machine, machine.survey.other_holder)
    return _lock(machine, holder)


def _lock(machine: Machine, holder: str) -> str:
    """Returns the problem, or "". A machine on which root's commands fail cannot be changed either, and the preflight
    explains why.
    """
    try:
        other = machine.remote.lock(holder)
    except StepFailed as error:
        return Code.LOCK_FAILED.mark(f"the machine cannot be locked: {error}") if machine.remote.is_root() else ""
    return _describe_holder(machine, other)


def _describe_holder(machine: Machine, other: tuple[str, str] | None) -> str:
    if other is None:
        return ""
    return Code.LOCKED.mark(
        f"another deployment has locked {machine.name}: {other[1]}. Wait until it has ended. If its host has crashed or"
        f" lost the network, run `kill {other[0]}` on {machine.name}"
    )
