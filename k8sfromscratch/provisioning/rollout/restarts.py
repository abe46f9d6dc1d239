"""Restarts the services of one batch of machines at a time, and rolls that back.

`model.decisions.rollout` decides the order, and whether a step is safe. `disruption.batches` divides the workers, and
`cluster.losses` leaves out those that fail for reasons of their own. All functions raise StepFailed.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain

from k8sfromscratch.machine_tool.layout import ETCD_CLIENT_PORT, PKI
from k8sfromscratch.provisioning.check.diagnosis import FIRST_WAIT_S, wait_or_explain
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master
from k8sfromscratch.provisioning.cluster.losses import find_excess, run_on_working, select_working
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.disruption.batches import Batch, iterate_batches
from k8sfromscratch.provisioning.disruption.disruption import Disruption, record_if_possible, uncordon_all
from k8sfromscratch.provisioning.disruption.drain import refuse_unmanaged_pods
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import (
    ETCD,
    History,
    check_losses,
    check_quorum,
    order_machines,
)
from k8sfromscratch.provisioning.notices import logger, report_progress

MEMBER_WAIT_S = 10
"""A member that has just restarted, or lost its leader, is healthy again within this time."""


class MachineBroken(StepFailed):
    """A batch of machines is not healthy after its change."""

    def __init__(self, machines: Iterable[Machine], cause: object) -> None:
        super().__init__(str(cause))
        self.machines = [machine.name for machine in machines]


class RollbackStopped(StepFailed):
    """The batch `failed` has not rolled back."""

    def __init__(self, cause: StepFailed, *, done: Sequence[str], failed: Sequence[str], left: Sequence[str]) -> None:
        self.machines = ", ".join(failed)
        untouched = f" Not begun: {', '.join(left)}." if left else ""
        rolled_back = ", ".join(done) or "no machine"
        super().__init__(
            f"{cause}\nRolled back: {rolled_back}. Unfinished, and perhaps cordoned: {self.machines}.{untouched}"
        )


@contextmanager
def raising_machine_broken(*machines: Machine) -> Iterator[None]:
    """Turns a failure into MachineBroken, after which the deployment rolls back."""
    try:
        yield
    except StepFailed as error:
        raise MachineBroken(machines, error) from error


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


def _drain(machines: Sequence[Machine]) -> Disruption:
    disruption = Disruption(machines[0].deployment, _find_master(machines[0]), *_list_names(machines))
    disruption.evict()
    return disruption


def _uncordon(machines: Iterable[Machine]) -> None:
    """A lost worker stays cordoned until a deployment has completed it."""
    if working := [machine for machine in machines if not machine.is_lost]:
        _find_master(working[0]).uncordon(*_list_names(working))


def _list_names(machines: Iterable[Machine]) -> list[str]:
    return [machine.name for machine in machines]


def _require_prepared(deployment: Deployment) -> None:
    """pyinfra continues without a host that fails, for example with a full disk. The workers must not become newer than
    a master, and many failed workers have a common cause.
    """
    failed = [machine for machine in deployment.machines if machine.remote.presence is Presence.FAILED]
    workers = len(deployment.machines) - len(deployment.masters)
    excess = check_losses(deployment.settings.max_failed_workers, workers, _list_names(deployment.lost))
    is_upgrade = any(machine.pending.has_code for machine in deployment.active)
    if is_upgrade and (excess or any(machine.is_master for machine in failed)):
        raise StepFailed(
            f"the upgrade stops before any restart, because it has failed on {', '.join(_list_names(failed))}: repair"
            " the cause, or exclude these machines with --limit",
            code=Code.MACHINES_MISSING,
        )


def list_series(deployment: Deployment, health: Mapping[str, bool]) -> list[tuple[list[Machine], bool]]:
    """Returns the machines with pending work in their order, and for each part whether its workers are drained.

    The workers that an interrupted deployment has begun are first, because they may be broken or cordoned.
    """
    machines = {machine.name: machine for machine in deployment.active if machine.pending.has_work}
    api = deployment.leading_master.installation.api
    begun = {node.name for node in api.nodes if node.is_drained} if api else set()
    begun |= {name for name, machine in machines.items() if machine.pending.unfinished is not None}
    masters = [name for name, machine in machines.items() if machine.is_master]
    workers = sorted((name for name in machines if name not in masters), key=lambda name: name not in begun)
    ordered = [machines[name] for name in order_machines(masters, workers, health)]
    return [
        ([machine for machine in ordered if machine.is_master or not machine.pending.needs_drain], False),
        ([machine for machine in ordered if not machine.is_master and machine.pending.needs_drain], True),
    ]


def roll_forward(deployment: Deployment) -> None:
    """Makes the pending changes. Raises MachineBroken, or another StepFailed if it stops before a machine's change.

    A batch that is not healthy afterwards stays cordoned.
    """
    _require_prepared(deployment)
    with_etcd = [machine for machine in deployment.active if ETCD in machine.pending.units]
    series = list_series(deployment, _read_health(with_etcd[0]) if len(with_etcd) > 1 else {})
    total = sum(len(machines) for machines, _ in series)
    earlier = deployment.lost
    for machines, is_drained in series:
        for batch in iterate_batches(deployment, machines, is_drained=is_drained):
            working = select_working(batch.machines)
            require_tolerable(deployment, earlier)
            if working:
                report_progress("Restarting", _list_names(working), len(deployment.restarted), total)
                _restart(deployment, Batch(working, batch.found))
                require_tolerable(deployment, earlier)


def require_tolerable(deployment: Deployment, earlier: Collection[Machine]) -> None:
    """Raises MachineBroken if too many workers have failed, of which the `earlier` ones are known."""
    if excess := find_excess(deployment, earlier, deployment.restarted):
        raise MachineBroken([], "\n".join((*(machine.loss for machine in deployment.lost if machine.loss), excess)))


def _restart(deployment: Deployment, batch: Batch) -> None:
    """Either all machines of a batch need a drain, or none."""
    machines = batch.machines
    first = machines[0]
    require_quorum(first, first.pending.units)
    if first.pending.needs_drain:
        refuse_unmanaged_pods(_find_master(first), *_list_names(machines))
        disruption: Disruption | None = _drain(machines)
    else:
        nodes = [machine.name for machine in machines if not machine.is_new]
        disruption = record_if_possible(deployment, *nodes, found=batch.found)
    deployment.restarted += machines
    with raising_machine_broken(*machines):
        run_on_working(_switch, machines)
    _uncordon(filter(_is_cordoned, machines))
    if disruption:
        with raising_machine_broken(*machines):
            disruption.wait_after_restart()


def _is_cordoned(machine: Machine) -> bool:
    pending = machine.pending
    return pending.needs_drain or bool(pending.unfinished and machine.installation.release.was_drained)


def _switch(machine: Machine) -> None:
    pending = machine.pending
    checks = [check for check in pending.checks if check.unit in {*pending.units, *(pending.unfinished or ())}]
    logger.info(f"{machine.name}: restarting {', '.join(pending.units) or 'nothing'}")
    machine.remote.switch(
        pending.units, pending.drop_ins, checks, has_code=pending.has_code, is_drained=pending.needs_drain
    )
    wait_until_healthy(machine, checks)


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
            found.was_drained,
        )
        for machine, found in run_on_working(lambda machine: machine.remote.read_release(), deployment.active).items()
    }


def roll_back(
    deployment: Deployment, names: Sequence[str], histories: Mapping[str, History], broken: Collection[str] = ()
) -> None:
    """Takes the unfinished deployment or the last upgrade back on these machines, in this order, and then the add-ons.

    The batch `broken` rolls back before all others and is not drained, since its kubelets may not run. The machines that
    a deployment has not restarted yet get their earlier files. The workers that were lost before do not count towards
    `max_failed_workers`, because they may be the reason for rolling back. A failure names what is left.
    """
    machines = {machine.name: machine for machine in deployment.machines}
    first = [machines[name] for name in names if name in broken]
    later = [machines[name] for name in names if name not in broken]
    is_drained = any(histories[machine.name].was_drained for machine in later)
    earlier = deployment.lost
    done: list[Machine] = []
    for batch in chain([Batch(first)] if first else [], iterate_batches(deployment, later, is_drained=is_drained)):
        report_progress("Rolling back", _list_names(batch.machines), len(done), len(names))
        try:
            _go_back(deployment, batch, histories, is_broken=batch.machines is first)
            _require_few_losses(deployment, earlier)
        except StepFailed as error:
            left = [machine.name for machine in later if machine not in {*done, *batch.machines}]
            raise RollbackStopped(
                error, done=_list_names(done), failed=_list_names(batch.machines), left=left
            ) from error
        done += [machine for machine in batch.machines if not machine.is_lost]
    unchanged = [
        machine
        for machine in deployment.active
        if machine.name not in names and not histories[machine.name].is_unfinished
    ]
    run_on_working(lambda machine: machine.remote.undo(), unchanged)
    if cordoned := [machine for machine in unchanged if machine.name in broken and machine.pending.needs_drain]:
        uncordon_all(_find_master(cordoned[0]), _list_names(cordoned))
    if deployment.leading_master.is_active:  # the manifests of other masters can be outdated
        deployment.leading_master.remote.restore_objects()
    run_on_working(lambda machine: machine.remote.commit(), deployment.active)


def _require_few_losses(deployment: Deployment, earlier: Collection[Machine]) -> None:
    workers = len(deployment.machines) - len(deployment.masters)
    lost = [machine.name for machine in deployment.lost if machine not in earlier]
    if excess := check_losses(deployment.settings.max_failed_workers, workers, lost):
        raise StepFailed(excess)


def _go_back(deployment: Deployment, batch: Batch, histories: Mapping[str, History], *, is_broken: bool) -> None:
    """Waits only for pods that it has evicted. The others may work again only when all machines have rolled back."""

    def prepare(machine: Machine) -> None:
        if not histories[machine.name].is_unfinished:
            machine.remote.reopen()
        require_quorum(machine, machine.remote.read_release().unfinished or ())

    def undo(machine: Machine) -> None:
        logger.info(f"{machine.name}: rolling back")
        wait_until_healthy(machine, machine.remote.undo())

    machines = list(run_on_working(prepare, select_working(batch.machines)))
    drained = [machine for machine in machines if histories[machine.name].was_drained]
    eviction = _drain(drained) if drained and not is_broken else None
    if not is_broken:
        kept = [machine.name for machine in machines if machine not in drained]
        record_if_possible(deployment, *kept, found=None if drained else batch.found)
    run_on_working(undo, machines)
    _uncordon(drained)
    if eviction:
        eviction.wait_after_restart()
