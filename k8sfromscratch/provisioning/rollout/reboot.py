"""Reboots one machine at a time, masters first. Virtual machines get a new size in the same way.

    the package manager is free ─► etcd can spare it ─► drain ─► install updates ─► reboot ─► healthy ─► uncordon
    ─► its workloads are as ready as before

It stops at the first failure, so at most one machine is down because of it. A cluster of one machine is not drained.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial

from k8sfromscratch.provisioning import shell
from k8sfromscratch.provisioning.check.diagnosis import diagnose, fail_with, wait_or_explain
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure
from k8sfromscratch.provisioning.cluster.health_checks import list_checks
from k8sfromscratch.provisioning.cluster.lock import hold_lock, lock_again
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.disruption import Disruption, confirm, find_master, note_interruptions
from k8sfromscratch.provisioning.disruption.drain import refuse_unmanaged_pods
from k8sfromscratch.provisioning.errors import CommandFailed, StepFailed
from k8sfromscratch.provisioning.model.decisions.findings import list_broken
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from k8sfromscratch.provisioning.notices import report_activity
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

    run = partial(_reboot_all, names=names, has_update=has_update)
    return Procedure("Reboot | One machine at a time", run, plan, lambda machine: hold_lock(machine.deployment))


def _is_drained(machine: Machine) -> bool:
    return len(machine.deployment.machines) > 1


def _plan_resize(machine: Machine) -> Iterator[Change]:
    if sizes := machine.data.machine_resize:
        note_interruptions(machine.deployment, machine.name, "the resize", is_drained=_is_drained(machine))
        yield Change(machine.name, "resize", "machine", f"{sizes}; it restarts after a drain")


def _resize_all(deployment: Deployment) -> None:
    chosen = [machine for machine in deployment.machines if machine.is_active and machine.data.machine_resize]
    master, chosen = _check(deployment, chosen)
    for machine in chosen:
        try:
            _reboot(machine, master, has_update=False, restart=_resize).wait_after_reboot()
        except StepFailed as error:
            raise StepFailed(
                f"{error}\nRepair the cause, or restore the size of {machine.name} in the cluster file, and deploy again"
            ) from error


def _resize(machine: Machine) -> str:
    try:
        shell.run(machine.data.machine_resize_command, timeout_s=BOOT_S * machine.data.timeout_factor)
    except CommandFailed as error:
        raise StepFailed(f"{machine.name} cannot be resized: {error}", code=Code.REBOOT_FAILED) from error
    return ""  # the earlier boot has ended already


resize_machines = Procedure("Resize | One machine at a time", _resize_all, _plan_resize, needs_changes=True)


def _reboot_all(deployment: Deployment, names: Sequence[str], has_update: bool) -> None:
    if unknown := {*names} - {machine.name for machine in deployment.machines}:
        raise StepFailed(f"{REFUSED}: the cluster has no machine {min(unknown)}", code=Code.UNKNOWN_MACHINE)
    chosen = [machine for machine in deployment.machines if machine.name in names or not names]
    master, chosen = _check(deployment, chosen)
    order = [machine.name for machine in chosen]
    command = ("kfs cluster reboot", *(["--update"] if has_update else []))
    for number, machine in enumerate(chosen):
        try:
            disruption = _reboot(machine, master, has_update, lambda machine: machine.remote.reboot())
        except StepFailed as error:
            raise StepFailed(
                f"{error}\nComplete: {', '.join(order[:number]) or 'no machine'}. {machine.name} may stay cordoned."
                f" Repair the cause that `kfs cluster check` names, and continue with"
                f" `{' '.join((*command, *order[number:]))}`"
            ) from error
        try:
            disruption.wait_after_reboot()
        except StepFailed as error:
            rest = order[number + 1 :]
            advice = f" Afterwards, continue with `{' '.join((*command, *rest))}`" if rest else ""
            raise StepFailed(f"{error}\nRebooted: {', '.join(order[: number + 1])}.{advice}") from error
    deployment.report.notify(f"Rebooted: {', '.join(order)}")
    confirm(deployment)


def _check(deployment: Deployment, chosen: Sequence[Machine]) -> tuple[Master, list[Machine]]:
    """Returns a master for the drains, and the order. Broken machines are first, because a reboot may repair them.

    Those that an interrupted command has drained follow, because their pods are down already.
    """
    found = diagnose(deployment, with_pods=False)
    broken = list_broken(found.findings)
    if absent := [machine.name for machine in chosen if not machine.is_active]:
        fail_with(
            Code.MACHINES_MISSING.mark(
                f"{REFUSED}, because it does not reach {', '.join(absent)}. You can name the others"
            ),
            found.failures,
        )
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
            for machine in ordered:
                refuse_unmanaged_pods(master.remote, machine.name)
    except StepFailed as error:
        fail_with(f"{REFUSED}: {error}", found.failures)
    return master, ordered


def _require_spare_member(machine: Machine) -> None:
    require_quorum(machine, [ETCD] if "etcd" in list_checks(machine) else [])


def _reboot(machine: Machine, master: Master, has_update: bool, restart: Callable[[Machine], str]) -> Disruption:
    """`restart` returns a text that identifies the boot which it ends. The caller waits for the workloads."""
    if has_update:
        report_activity(f"{machine.name}: waiting for the package manager")
        machine.remote.prepare_update()
    _require_spare_member(machine)
    disruption = Disruption(machine.deployment, master.remote, machine.name)
    if _is_drained(machine):
        disruption.evict()
    else:
        disruption.record()
    if has_update:
        machine.remote.update_system()
    _require_spare_member(machine)  # minutes may have passed
    report_activity(f"{machine.name}: restarting the machine")
    _wait_for_boot(machine, restart(machine))
    lock_again(machine)
    checks = list_checks(machine)
    dns = checks.pop("dns", None)
    wait_or_explain(machine, list(checks.values()))
    master.remote.uncordon(machine.name)
    if dns:
        wait_or_explain(machine, [dns])
    return disruption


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
