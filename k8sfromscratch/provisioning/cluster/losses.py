"""Lets a rollout continue without workers that fail for reasons of their own: they are down, hang, or cannot write.

    a step fails ─► the worker still responds, and its disk works ─► the step's error counts
                 └► otherwise `Machine.loss` ─► later steps skip it ─► the run ends with 1 and its name

`model.decisions.rollout` decides how many workers may be lost. A master is never left out. The next run finds the
unfinished work on the machine, and completes it.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import TypeVar, cast

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.decisions.rollout import check_losses
from k8sfromscratch.provisioning.notices import report_activity

T = TypeVar("T")


def _leave_out(machine: Machine, cause: BaseException) -> None:
    machine.loss = Code.WORKER_LEFT_OUT.mark(f"{machine.name} has failed, and takes no further part:\n{cause}")
    report_activity(f"{machine.name} has failed, and is left out")


def _test(machine: Machine) -> None:
    try:
        machine.remote.require_writable()
    except StepFailed as error:
        _leave_out(machine, error)


def select_working(machines: Collection[Machine]) -> list[Machine]:
    """Tests the workers, and leaves out those that fail. Returns the other machines."""
    workers = [machine for machine in machines if not machine.is_master]
    run_on_all(_test, [worker for worker in workers if not worker.is_lost])
    return [machine for machine in machines if not machine.is_lost]


def note_silent_workers(deployment: Deployment) -> None:
    """Leaves out the deployed workers that a diagnosis has given up. Later steps would skip them without a report."""
    select_working([machine for machine in deployment.machines if machine.is_unreachable and machine.pending.checks])


def _is_timeout_of(machine: Machine, error: BaseException | None) -> bool:
    if isinstance(error, Unreachable):
        return error.machine == machine.name
    return error is not None and _is_timeout_of(machine, error.__cause__)


def run_on_working(function: Callable[[Machine], T], machines: Iterable[Machine]) -> Mapping[Machine, T]:
    """Like `run_on_all`, but leaves out the workers that fail for reasons of their own."""

    def attempt(machine: Machine) -> T | None:
        try:
            return function(machine)
        except StepFailed as error:
            if not machine.is_master and _is_timeout_of(machine, error):
                _leave_out(machine, error)
            elif select_working([machine]):
                raise
            else:
                machine.loss += f"\n{error}"
            return None

    return {
        machine: cast(T, result) for machine, result in run_on_all(attempt, machines).items() if not machine.is_lost
    }


def find_excess(
    deployment: Deployment, earlier: Collection[Machine], restarted: Collection[Machine] = ()
) -> str | None:
    """Returns why the run must not continue without its lost workers. `earlier` ones count only if there are new ones."""
    note_silent_workers(deployment)
    if {*deployment.lost} <= {*earlier}:
        return None
    return check_losses(
        deployment.settings.max_failed_workers,
        len(deployment.machines) - len(deployment.masters),
        [machine.name for machine in deployment.lost],
        [machine.name for machine in restarted if not machine.is_master],
    )
