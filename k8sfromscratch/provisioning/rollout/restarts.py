"""Restarts the services of one machine at a time, and rolls that back.

`model.decisions.rollout` decides the order, and whether a step is safe. All functions raise StepFailed.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from k8sfromscratch.machine_tool.layout import ETCD_CLIENT_PORT, PKI
from k8sfromscratch.provisioning.check.diagnosis import FIRST_WAIT_S, wait_or_explain
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.disruption.disruption import Disruption, record_if_possible
from k8sfromscratch.provisioning.disruption.drain import refuse_unmanaged_pods
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD, History, check_quorum, order_machines
from k8sfromscratch.provisioning.notices import logger

MEMBER_WAIT_S = 10
"""A member that has just restarted, or lost its leader, is healthy again within this time."""


class MachineBroken(StepFailed):
    """A machine is not healthy after its change."""

    def __init__(self, machine: Machine, cause: StepFailed) -> None:
        super().__init__(str(cause))
        self.machine = machine.name


class RollbackStopped(StepFailed):
    """The first of the machines `left` has failed while it rolled back."""

    def __init__(self, cause: StepFailed, *, done: Sequence[str], left: Sequence[str]) -> None:
        untouched = f" Not begun: {', '.join(left[1:])}." if left[1:] else ""
        state = (
            f"Rolled back: {', '.join(done) or 'no machine'}. Unfinished, and perhaps cordoned: {left[0]}.{untouched}"
        )
        super().__init__(f"{cause}\n{state}")
        self.machine = left[0]


@contextmanager
def raising_machine_broken(machine: Machine) -> Iterator[None]:
    """Turns a failure into MachineBroken, after which the deployment rolls back."""
    try:
        yield
    except StepFailed as error:
        raise MachineBroken(machine, error) from error


def wait_until_healthy(machine: Machine, checks: Sequence[Check]) -> None:
    """Raises MachineBroken only for a check that has succeeded before the restarts."""
    old = [check for check in checks if check in machine.pending.failed_before]
    if new := [check for check in checks if check not in old]:
        with raising_machine_broken(machine):
            wait_or_explain(machine, new)
    if old:  # the restart may have repaired it, and the next machine may need it
        machine.remote.test_health(old, FIRST_WAIT_S * machine.data.timeout_factor)


def _read_health(master: Machine, within_s: float = 0) -> dict[str, bool]:
    """Returns whether etcd is healthy on each master. A master asks, so that `--limit` hides none."""
    masters = master.deployment.masters
    credentials = f"{PKI}/etcd/ca.crt {PKI}/etcd/peer.crt {PKI}/etcd/peer.key"
    checks = [Check(ETCD, f"http https://{other.address}:{ETCD_CLIENT_PORT}/health {credentials}") for other in masters]
    return dict(zip((other.name for other in masters), master.remote.test_health(checks, within_s), strict=True))


def _read_former_voters(master: Master) -> dict[str, bool]:
    """Returns the health of the members that have left the inventory. They count until the deployment's last step."""
    etcd = master.remote.read_members()
    listed = {other.address for other in master.deployment.masters}
    members = etcd.members if etcd else ()  # etcd has no quorum, so a restart cannot harm it
    return {
        member.address: member.is_healthy
        for member in members
        if member.address not in listed and not member.is_learner
    }


def require_quorum(machine: Machine, units: Iterable[str]) -> None:
    if not isinstance(machine, Master):
        return

    def check(within_s: float) -> str | None:
        return check_quorum(machine.name, _read_health(machine, within_s) | _read_former_voters(machine))

    if ETCD in units and check(0) and (problem := check(MEMBER_WAIT_S)):
        raise StepFailed(problem)


def _find_master(machine: Machine) -> MasterRemote:
    if not (masters := machine.deployment.active_masters):
        raise StepFailed(
            f"{machine.name} must be drained, which needs a master: add one to --limit", code=Code.MACHINES_MISSING
        )
    return masters[0].remote


def _drain(machine: Machine) -> Disruption:
    disruption = Disruption(machine.deployment, _find_master(machine), machine.name)
    disruption.evict()
    return disruption


def _require_all_prepared(deployment: Deployment) -> None:
    """pyinfra continues without a host that fails, for example with a full disk. The workers would then be newer than a
    master, or the add-ons would get an image that a node lacks.
    """
    failed = [machine.name for machine in deployment.machines if machine.remote.presence is Presence.FAILED]
    if failed and any(machine.pending.has_code for machine in deployment.active):
        raise StepFailed(
            f"the upgrade stops before any restart, because it has failed on {', '.join(failed)}: repair the cause, or"
            " exclude these machines with --limit",
            code=Code.MACHINES_MISSING,
        )


def roll_forward(deployment: Deployment) -> None:
    """Makes the pending changes. Raises MachineBroken, or another StepFailed if it stops before a machine's change.

    A node that is not healthy afterwards stays cordoned.
    """
    _require_all_prepared(deployment)
    machines = {machine.name: machine for machine in deployment.active if machine.pending.has_work}
    masters = [name for name, machine in machines.items() if machine.is_master]
    with_etcd = [machine for machine in machines.values() if ETCD in machine.pending.units]
    health = _read_health(with_etcd[0]) if len(with_etcd) > 1 else {}
    for name in order_machines(masters, [name for name in machines if name not in masters], health):
        machine = machines[name]
        pending = machines[name].pending
        checks = [check for check in pending.checks if check.unit in {*pending.units, *(pending.unfinished or ())}]
        require_quorum(machine, pending.units)
        if pending.needs_drain:
            refuse_unmanaged_pods(_find_master(machine), name)
            disruption: Disruption | None = _drain(machine)
        else:
            disruption = None if machine.is_new else record_if_possible(deployment, name)
        logger.info(f"{name}: restarting {', '.join(pending.units) or 'nothing'}")
        with raising_machine_broken(machine):
            machine.remote.switch(
                pending.units, pending.drop_ins, checks, has_code=pending.has_code, is_drained=pending.needs_drain
            )
        wait_until_healthy(machine, checks)
        if pending.needs_drain or (pending.unfinished and machine.installation.release.was_drained):
            _find_master(machine).uncordon(name)
        if disruption:
            with raising_machine_broken(machine):
                disruption.wait_after_restart()


def read_histories(deployment: Deployment) -> dict[str, History]:
    """Reads all machines of this run. The keys are their names, in the order of an upgrade."""
    return {
        machine.name: History(
            machine.is_master,
            found.current,
            found.earlier,
            found.unfinished is not None,
            found.is_rollback,
            found.changed_since,
        )
        for machine, found in run_on_all(lambda machine: machine.remote.read_release(), deployment.active).items()
    }


def roll_back(deployment: Deployment, names: Sequence[str], histories: Mapping[str, History], first: str = "") -> None:
    """Takes the unfinished deployment or the last upgrade back on these machines, in this order, and then the add-ons.

    `first` is a machine that is broken. It rolls back before all others and is not drained, since its kubelet may not run.
    The machines that a deployment has not restarted yet get their earlier files. A failure names what is left.
    """
    machines = {machine.name: machine for machine in deployment.active}
    ordered = sorted(names, key=lambda name: name != first)
    for number, name in enumerate(ordered):
        try:
            _go_back(machines[name], histories[name], is_broken=name == first)
        except StepFailed as error:
            raise RollbackStopped(error, done=ordered[:number], left=ordered[number:]) from error
    others = [machine for name, machine in machines.items() if name not in names and not histories[name].is_unfinished]
    run_on_all(lambda machine: machine.remote.undo(), others)
    if deployment.leading_master.is_active:  # the manifests of other masters can be outdated
        deployment.leading_master.remote.restore_objects()
    run_on_all(lambda machine: machine.remote.commit(), deployment.active)


def _go_back(machine: Machine, history: History, *, is_broken: bool) -> None:
    """Waits only for pods that it has evicted. The others may work again only when all machines have rolled back."""
    if not history.is_unfinished:
        machine.remote.reopen()
    installed = machine.remote.read_release()
    require_quorum(machine, installed.unfinished or ())
    eviction = _drain(machine) if installed.was_drained and not is_broken else None
    if eviction is None and not is_broken:
        record_if_possible(machine.deployment, machine.name)
    logger.info(f"{machine.name}: rolling back")
    wait_until_healthy(machine, machine.remote.undo())
    if installed.was_drained:
        _find_master(machine).uncordon(machine.name)
    if eviction:
        eviction.wait_after_restart()
