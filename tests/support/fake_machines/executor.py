"""Runs the real `deploy.cluster` and `k8sfromscratch.tasks` on fake machines, in the way of pyinfra.

    prepare: the function runs once for each machine, and the procedures run their checks
    execute: the steps run in the order of their lines, each for all machines that have reached it

A machine whose role fails takes no further part. A procedure that fails ends the run.
"""

import inspect
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any
from unittest.mock import patch

import gevent

from k8sfromscratch import deploy, tasks
from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.decisions.observations import Observed
from k8sfromscratch.provisioning.check.diagnosis import fail_with
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.runner.callbacks import OWN_REMEDY
from tests.support.fake_machines.roles import Roles

ROLES = {name: value for name, value in vars(deploy).items() if ".roles." in getattr(value, "__module__", "")}

gevent.config.track_greenlet_tree = False  # each greenlet would copy the stack of its creator


class Executor:
    def __init__(self, deployment: Deployment, roles: Mapping[Machine, Roles]) -> None:
        self._deployment, self._roles = deployment, roles
        self._steps: dict[tuple[int, ...], dict[Machine, Procedure | str]] = defaultdict(dict)
        self._is_rehearsing = False
        self.done: list[str] = []
        """The names of the roles and the titles of the procedures, in the order in which they have run."""

    def run(self, task: Callable[[], None]) -> None:
        """Raises ProvisioningError."""
        deployment = self._deployment
        if not deployment.active:  # pyinfra runs no deploy, and `kfs cluster` prints this
            down = [Observed(each.name, "", each.is_master, None, is_reached=False) for each in deployment.machines]
            fail_with(OWN_REMEDY, judge_machines(down) if task is tasks.check else [])
        with (
            patch.multiple(deploy, **self._list_replacements(vars(deploy))),
            patch.multiple(tasks, **self._list_replacements(vars(tasks))),
        ):
            for self._machine in deployment.active:
                task()
        deployment.is_executing = not deployment.is_dry
        failures: list[str] = []
        for _, steps in sorted(self._steps.items()):
            self._execute({machine: step for machine, step in steps.items() if machine.is_active}, failures)
        if failures:
            raise StepFailed("\n".join(failures))
        waiting = [each.name for each in deployment.active if each.pending.has_work]
        assert not waiting, f"services on {waiting} have not restarted with their changes"

    def _list_replacements(self, names: Mapping[str, object]) -> dict[str, Any]:
        replacements: dict[str, object] = {
            name: partial(self._declare, name) for name in ROLES if names.get(name) is ROLES[name]
        }
        replacements |= {"procedure": self._declare, "rehearsal": self._rehearse, "inventory": []}
        replacements |= {"get_machine": lambda: self._machine, "name_kubeconfig_at_end": lambda: None}
        return {name: value for name, value in replacements.items() if name in names}

    @contextmanager
    def _rehearse(self) -> Iterator[None]:
        self._deployment.is_before_restore = self._is_rehearsing = True
        yield
        self._is_rehearsing = False

    def _declare(self, step: Procedure | str) -> None:
        machine = self._machine
        if machine.is_unreachable and self._deployment.active:
            return
        if machine.problems and (self._is_rehearsing or not self._deployment.is_before_restore):
            return
        if isinstance(step, Procedure):
            step.check(machine)
        if not self._is_rehearsing and (isinstance(step, str) or step.run):
            self._steps[_find_lines()][machine] = step

    def _execute(self, steps: Mapping[Machine, Procedure | str], failures: list[str]) -> None:
        deployment, step = self._deployment, next(iter(steps.values()), None)
        if isinstance(step, Procedure):
            changes = {machine.name: list(step.plan(machine)) for machine in steps}
            for name, found in changes.items():
                deployment.report.changes[name] += found
            if step.run and deployment.is_executing and (any(changes.values()) or not step.needs_changes):
                deployment.has_changed |= any(changes.values())
                self.done.append(step.title)
                step.run(deployment)
        elif step and deployment.is_executing:
            self.done.append(step)
            for machine in steps:
                try:
                    self._roles[machine].run(step)
                except ProvisioningError as error:
                    failures.append(str(error))
                    vars(machine.remote)["_presence"] = Presence.FAILED


def _find_lines() -> tuple[int, ...]:
    """Returns the lines of tasks.py and deploy.py that have led to this call, from the outermost one."""
    lines, frame = list[int](), inspect.currentframe()
    start, of_deploy, of_tasks = Executor.run.__code__, vars(deploy), vars(tasks)
    while frame is not None and frame.f_code is not start:
        if frame.f_globals is of_deploy or frame.f_globals is of_tasks:
            lines.insert(0, frame.f_lineno)
        frame = frame.f_back
    return tuple(lines)
