"""Reboots the masters one at a time, and then the workers in batches. Virtual machines get a new size in the same way.

    the package manager is free ─► etcd can spare it ─► drain ─► install updates ─► reboot ─► healthy ─► uncordon
    ─► its workloads are as ready as before

It continues without a few workers that do not return (`cluster.losses`), and stops at any other failure. A cluster of one
machine is not drained.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial

from gevent.lock import Semaphore

from k8sfromscratch.provisioning import shell
from k8sfromscratch.provisioning.check.diagnosis import diagnose, fail_with, wait_or_explain
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure
from k8sfromscratch.provisioning.cluster.health_checks import list_checks, select_checks
from k8sfromscratch.provisioning.cluster.lock import hold_lock, lock_again
from k8sfromscratch.provisioning.cluster.losses import find_excess, run_on_working, select_working
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.batches import forecast_batches, iterate_batches, note_batches
from k8sfromscratch.provisioning.disruption.disruption import (
    Disruption,
    confirm,
    find_master,
    note_interruptions,
    wait_for_disrupted,
)
from k8sfromscratch.provisioning.disruption.drain import refuse_unmanaged_pods
from k8sfromscratch.provisioning.errors import CommandFailed, StepFailed
from k8sfromscratch.provisioning.model.decisions.findings import list_broken
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from k8sfromscratch.provisioning.notices import abbreviate, logger, report_activity, report_progress
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.rollout.restarts import require_quorum

BOOT_S = 900
"""The firmware of a server can need minutes. The machine's `timeout_factor` multiplies this time and the next one."""
POLL_S = 2
REFUSED = "the reboot stops before any change"


def reboot_machines(names: Sequence[str], *, has_update: bool) -> Procedure:
    """`k8sfromscratch.tasks.reboot` describes the arguments."""

    def plan(machine: Machine) -> Iterator[Change]:
        if machine.name in names or not names:
            if machine.deployment.is_dry and _is_drained(machine) and (master := find_master(machine.deployment)):
                refuse_unmanaged_pods(master.remote, machine.name)
            note_interruptions(machine.deployment, machine.name, "the reboot", is_drained=_is_drained(machine))
            yield Change(machine.name, "reboot", "machine", "with the system's updates" if has_update else "")

    def describe(deployment: Deployment) -> None:
        _note_batches(deployment, [machine for machine in deployment.active if machine.name in names or not names])

    def check(machine: Machine) -> None:
        deployment = machine.deployment
        hold_lock(deployment)
        chosen = _choose(deployment, names)
        if deployment.is_dry:
            for other in (other for other in chosen if not other.is_active):
                deployment.report.problems[other.name] = _describe_absent([other])

    run = partial(_reboot_all, names=names, has_update=has_update)
    return Procedure("Reboot | The machines", run, plan, check, describe=describe)


def _choose(deployment: Deployment, names: Sequence[str]) -> list[Machine]:
    if unknown := {*names} - {machine.name for machine in deployment.machines}:
        raise StepFailed(f"{REFUSED}: the cluster has no machine {min(unknown)}", code=Code.UNKNOWN_MACHINE)
    return [machine for machine in deployment.machines if machine.name in names or not names]


def _describe_absent(machines: Iterable[Machine]) -> str:
    return Code.MACHINES_MISSING.mark(
        f"{REFUSED}, because it does not reach {_join(machines)}. You can name the others"
    )


def _is_drained(machine: Machine) -> bool:
    return len(machine.deployment.machines) > 1


def _note_batches(deployment: Deployment, machines: Sequence[Machine]) -> None:
    note_batches(deployment, list(forecast_batches(deployment, machines, is_drained=True)))


def _list_resized(deployment: Deployment) -> list[Machine]:
    return [machine for machine in deployment.active if machine.data.machine_resize]


def _plan_resize(machine: Machine) -> Iterator[Change]:
    if sizes := machine.data.machine_resize:
        note_interruptions(machine.deployment, machine.name, "the resize", is_drained=_is_drained(machine))
        yield Change(machine.name, "resize", "machine", f"{sizes}; it restarts after a drain")


def _resize_all(deployment: Deployment) -> None:
    master, chosen = _check(deployment, _list_resized(deployment))
    reboot = _Reboot(master, chosen, partial(_resize, turn=Semaphore()), has_update=False)
    try:
        reboot.run()
    except StepFailed as error:
        names = _join(reboot.batch)
        raise StepFailed(
            f"{error}\nRepair the cause, or restore the size of {names} in the cluster file, and deploy again"
        ) from error


def _resize(machine: Machine, turn: Semaphore) -> str:
    """The commands take turns, because they write the same record of the lab."""
    try:
        with turn:
            shell.run(machine.data.machine_resize_command, timeout_s=BOOT_S * machine.data.timeout_factor)
    except CommandFailed as error:
        raise StepFailed(f"{machine.name} cannot be resized: {error}", code=Code.REBOOT_FAILED) from error
    return ""  # the earlier boot has ended already


resize_machines = Procedure(
    "Resize | The machines",
    _resize_all,
    _plan_resize,
    needs_changes=True,
    describe=lambda deployment: _note_batches(deployment, _list_resized(deployment)),
)


def _join(machines: Iterable[Machine], separator: str = ", ") -> str:
    return separator.join(machine.name for machine in machines)


def _reboot_all(deployment: Deployment, names: Sequence[str], has_update: bool) -> None:
    master, chosen = _check(deployment, _choose(deployment, names))
    reboot = _Reboot(master, chosen, lambda machine: machine.remote.reboot(), has_update=has_update)

    def build_command() -> str:
        rest = _join((machine for machine in chosen if machine not in reboot.done), " ")
        return rest and f"`kfs cluster reboot{' --update' * has_update} {rest}`"

    try:
        reboot.run()
    except StepFailed as error:
        if unfinished := _join(machine for machine in reboot.batch if machine not in reboot.done):
            state = f"Complete: {_join(reboot.done) or 'no machine'}. {unfinished} may stay cordoned."
            advice = f" Repair the cause that `kfs cluster check` names, and continue with {build_command()}"
        else:
            state = f"Rebooted: {_join(reboot.done)}."
            advice = build_command() and f" Afterwards, continue with {build_command()}"
        raise StepFailed(f"{error}\n{state}{advice}") from error
    rest = build_command() and f". When the others work again, continue with {build_command()}"
    deployment.report.notify(f"Rebooted: {_join(reboot.done)}{rest}")
    wait_for_disrupted(deployment)
    confirm(deployment)


def _check(deployment: Deployment, chosen: Sequence[Machine]) -> tuple[Master, list[Machine]]:
    """Returns a master for the drains, and the order. Broken machines are first, because a reboot may repair them.

    Those that an interrupted command has drained follow, because their pods are down already.
    """
    found = diagnose(deployment, with_pods=False)
    broken = list_broken(found.findings)
    if absent := [machine for machine in chosen if not machine.is_active]:
        fail_with(_describe_absent(absent), found.failures)
    lasting = {finding.machine for finding in found.findings if finding.outlasts_restarts}
    if "nodes" in found.skipped or not deployment.active_masters or lasting & {machine.name for machine in chosen}:
        fail_with(
            Code.CLUSTER_UNHEALTHY.mark(f"{REFUSED}, because it needs a master's API, and machines that can start"),
            found.failures,
        )
    master = min(deployment.active_masters, key=lambda master: master.name in broken)
    drained = master.remote.read_workloads([]).drained
    ordered = sorted(
        chosen, key=lambda machine: (machine.name not in broken, machine.name not in drained, not machine.is_master)
    )
    try:
        _require_spare_member(next((machine for machine in ordered if machine.is_master), ordered[0]))
        if len(deployment.machines) > 1:
            refuse_unmanaged_pods(master.remote, *(machine.name for machine in ordered))
    except StepFailed as error:
        fail_with(f"{REFUSED}: {error}", found.failures)
    return master, ordered


def _require_spare_member(machine: Machine) -> None:
    require_quorum(machine, [ETCD] if "etcd" in list_checks(machine) else [])


class _Reboot:
    """`restart` returns a text that identifies the boot which it ends."""

    def __init__(
        self, master: Master, machines: Sequence[Machine], restart: Callable[[Machine], str], *, has_update: bool
    ) -> None:
        self._deployment = master.deployment
        self._api = master.remote
        self._machines = machines
        self._restart = restart
        self._has_update = has_update
        self._lost_before = master.deployment.lost
        self._restarted: list[Machine] = []
        self.batch: Sequence[Machine] = ()
        """The machines in work."""
        self.done: list[Machine] = []
        """The machines that are healthy after their reboot."""

    def run(self) -> None:
        for batch in iterate_batches(self._deployment, self._machines, is_drained=True):
            self.batch = batch.machines
            machines = select_working(batch.machines)
            if self._has_update:
                report_activity(
                    f"{abbreviate([machine.name for machine in machines])}: waiting for the package manager"
                )
                machines = list(run_on_working(lambda machine: machine.remote.prepare_update(), machines))
            self._require_tolerable()
            if machines:
                self._reboot(machines).wait_after_reboot()
                self._require_tolerable()

    def _require_tolerable(self) -> None:
        if excess := find_excess(self._deployment, self._lost_before, self._restarted):
            raise StepFailed("\n".join((*(machine.loss for machine in self._deployment.lost if machine.loss), excess)))

    def _reboot(self, machines: Sequence[Machine]) -> Disruption:
        names = [machine.name for machine in machines]
        _require_spare_member(machines[0])
        disruption = Disruption(self._deployment, self._api, *names)
        if _is_drained(machines[0]):
            disruption.evict()
        else:
            disruption.record()
        report_progress("Rebooting", names, len(self.done), len(self._machines))
        self._restarted += machines
        if healthy := list(run_on_working(self._reboot_one, machines)):
            self._api.uncordon(*(machine.name for machine in healthy))
            self.done += run_on_working(_wait_for_dns, healthy)
        return disruption

    def _reboot_one(self, machine: Machine) -> None:
        if self._has_update:
            machine.remote.update_system()
        _require_spare_member(machine)  # minutes may have passed
        logger.info(f"{machine.name}: restarting the machine")
        _wait_for_boot(machine, self._restart(machine))
        lock_again(machine)
        wait_or_explain(machine, [check for name, check in list_checks(machine).items() if name != "dns"])


def _wait_for_dns(machine: Machine) -> None:
    """The pods of the DNS may need this node, so it must accept pods."""
    if checks := select_checks(machine, "dns"):
        wait_or_explain(machine, checks)


def _wait_for_boot(machine: Machine, before: str) -> None:
    timeout_factor = machine.data.timeout_factor
    for _ in machine.deployment.clock.repeat(BOOT_S * timeout_factor, POLL_S * timeout_factor):
        with suppress(StepFailed):
            if machine.remote.reconnect() != before:
                return
    raise StepFailed(
        f"{machine.name} is not back {BOOT_S * timeout_factor:g} s after its reboot: look at its console",
        code=Code.REBOOT_FAILED,
    )
