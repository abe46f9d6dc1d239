"""Restarts the services of one machine at a time, and takes that back. Runs on the control host (`roles.lib.remote`).

`core.lifecycle.rollout` decides the order, and whether a step is safe. All functions raise StepFailed.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from pyinfra import logger
from pyinfra.api import Host
from pyinfra.context import inventory, state

from k8sfromscratch.core.lifecycle.rollout import ETCD, History, check_quorum, order_machines
from k8sfromscratch.roles.lib.cluster import is_absent, masters, node_of
from k8sfromscratch.roles.lib.etcd_members import build_member_command, parse_status
from k8sfromscratch.roles.lib.installed_code import Installed, change_release, read_release
from k8sfromscratch.roles.lib.nodes import drain, refuse_unmanaged_pods, uncordon
from k8sfromscratch.roles.lib.pending import Check, get_pending
from k8sfromscratch.roles.lib.remote import StepFailed, run_on, run_on_all
from k8sfromscratch.roles.lib.services import POLL_S, probe
from k8sfromscratch.roles.pki import REMOTE

CRASHES_MAX = 3
"""A restarted service that has ended this often is broken. Waiting for its time limit would only prolong an outage."""
MEMBER_WAIT_S = 10
"""A member that has just restarted, or lost its leader, is healthy again within this time."""


class MachineBroken(StepFailed):
    """A machine is not healthy after its change."""

    def __init__(self, machine: Host, cause: StepFailed) -> None:
        super().__init__(str(cause))
        self.machine = node_of(machine).name


def list_machines() -> list[Host]:
    """Returns the hosts that take part in this run, masters first."""
    return sorted(
        (each for each in inventory if each in state.active_hosts and not is_absent(each)),
        key=lambda each: not is_master(each),
    )


def is_master(machine: Host) -> bool:
    return "masters" in machine.groups


def wait_until_healthy(machine: Host, checks: Sequence[Check]) -> None:
    if not checks:
        return
    patience, within_s = machine.data.get("patience") or 1, max(check.timeout_s for check in checks)
    options = (f"--patience={patience:g}", f"--within={within_s * patience:g}", f"--every={2 * POLL_S * patience:g}")
    try:
        command = probe([(check.unit, check.words) for check in checks], *options, f"--crashes={CRASHES_MAX}")
        run_on(machine, command, timeout_s=within_s + 120)
    except StepFailed as error:
        raise MachineBroken(machine, error) from error


def read_members(master: Host, within_s: float = 0) -> dict[str, bool]:
    """Returns whether etcd is healthy on each master. A master asks, so that `--limit` hides none."""
    credentials = f"{REMOTE}/etcd/ca.crt {REMOTE}/etcd/peer.crt {REMOTE}/etcd/peer.key"
    options = (f"--within={within_s:g}", f"--patience={master.data.get('patience') or 1:g}")
    commands = {
        each.name: probe([(ETCD, f"http https://{each.address}:2379/health {credentials}")], *options)
        for each in masters()
    }
    script = "".join(f"({command} >/dev/null && echo {name}) & " for name, command in commands.items()) + "wait"
    healthy = run_on(master, script).stdout.split()
    return {name: name in healthy for name in commands}


def _read_former_voters(master: Host) -> dict[str, bool]:
    """Returns the health of the members that have left the inventory. They count until the deployment's last step."""
    command = build_member_command(master.data.get("patience") or 1, "status")
    etcd = parse_status(run_on(master, command, check=False).stdout.splitlines())[1]
    listed = {each.address for each in masters()}
    members = etcd.members if etcd else ()  # etcd has no quorum, so a restart cannot harm it
    return {each.address: each.is_healthy for each in members if each.address not in listed and not each.is_learner}


def _require_quorum(machine: Host, units: Iterable[str]) -> None:
    if ETCD in units:
        name = node_of(machine).name
        if check_quorum(name, read_members(machine) | _read_former_voters(machine)) and (
            problem := check_quorum(name, read_members(machine, MEMBER_WAIT_S) | _read_former_voters(machine))
        ):
            raise StepFailed(problem)


def _find_master(machine: Host) -> Host:
    for each in list_machines():
        if is_master(each):
            return each
    raise StepFailed(f"{node_of(machine).name} must be drained, which needs a master: add one to --limit")


@contextmanager
def _drained(machine: Host, is_needed: bool) -> Iterator[None]:
    """The node stays cordoned if the block fails."""
    if is_needed:
        logger.info(f"{machine.print_prefix}draining the node")
        drain(_find_master(machine), node_of(machine).name)
    yield
    if is_needed:
        uncordon(_find_master(machine), node_of(machine).name)


def _require_all_prepared() -> None:
    """pyinfra continues without a host that fails, for example with a full disk. The workers would then be newer than a
    master, or the add-ons would get an image that a node lacks.
    """
    failed = [node_of(each).name for each in inventory if each in state.activated_hosts - state.active_hosts]
    if failed and any(get_pending(each.name).has_code for each in list_machines()):
        raise StepFailed(
            f"the upgrade stops before any restart, because it has failed on {', '.join(failed)}: repair the cause, or"
            " exclude these machines with --limit"
        )


def roll_forward() -> None:
    """Makes the pending changes. Raises MachineBroken, or another StepFailed if it stops before a machine's change."""
    _require_all_prepared()
    machines = {node_of(each).name: each for each in list_machines() if get_pending(each.name).has_work}
    leading = [name for name, each in machines.items() if is_master(each)]
    with_etcd = [machines[name] for name in leading if ETCD in get_pending(machines[name].name).units]
    members = read_members(with_etcd[0]) if len(with_etcd) > 1 else {}
    for name in order_machines(leading, [name for name in machines if name not in leading], members):
        machine = machines[name]
        pending = get_pending(machine.name)
        restarted = {*pending.units, *(pending.unfinished or ())}
        checks = [check for check in pending.checks if check.unit in restarted]
        _require_quorum(machine, pending.units)
        if pending.needs_drain:
            refuse_unmanaged_pods(_find_master(machine), name)
        with _drained(machine, pending.needs_drain):
            logger.info(f"{machine.print_prefix}restarting {', '.join(pending.units) or 'nothing'}")
            try:
                change_release(
                    machine,
                    "switch",
                    units=pending.units,
                    drop_ins=pending.drop_ins,
                    has_code=pending.has_code,
                    is_drained=pending.needs_drain,
                    checks=checks,
                )
            except StepFailed as error:
                raise MachineBroken(machine, error) from error
            wait_until_healthy(machine, checks)
        if pending.unfinished and read_release(machine).was_drained:
            uncordon(_find_master(machine), name)


def read_histories() -> dict[str, tuple[Host, Installed, History]]:
    """Reads all machines of this run. The keys are the names of their nodes, in the order of an upgrade."""
    found = {}
    for machine, installed in run_on_all(read_release, list_machines()).items():
        history = History(
            is_master(machine),
            installed.current,
            installed.earlier,
            installed.unfinished is not None,
            installed.is_rollback,
            installed.changed_since,
        )
        found[node_of(machine).name] = machine, installed, history
    return found


def roll_back(names: Sequence[str], histories: Mapping[str, tuple[Host, Installed, History]], first: str = "") -> None:
    """Takes the unfinished deployment or the last upgrade back on these machines, in this order.

    `first` is a machine that is broken. It goes back before all others and is not drained, since its kubelet may not run.
    The machines that a deployment has not restarted yet get their earlier files.
    """
    for name in sorted(names, key=lambda name: name != first):
        machine, installed, history = histories[name]
        if not history.is_unfinished:
            change_release(machine, "reopen")
            installed = read_release(machine)
        _require_quorum(machine, installed.unfinished or ())
        with _drained(machine, installed.was_drained and name != first):
            logger.info(f"{machine.print_prefix}going back")
            wait_until_healthy(machine, [Check(*check) for check in change_release(machine, "undo")])
        if installed.was_drained:
            uncordon(_find_master(machine), name)
    others = [each for name, (each, _, history) in histories.items() if name not in names and not history.is_unfinished]
    run_on_all(lambda each: change_release(each, "undo"), others)
