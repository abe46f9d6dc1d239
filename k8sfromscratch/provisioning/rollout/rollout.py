"""Changes a running cluster in safe batches, and rolls back if it is not healthy afterwards.

    roles: write files, prepare code ─► `roll_out`: masters, workers ─► add-ons, checks ─► `confirm_rollout`
                                             └───────────── not healthy ─────────────┴─► all machines roll back

The roles start services that do not run, and leave all restarts to these procedures (`Machine.pending`). A deploy that
ends with pending restarts fails. What has failed before the restarts is no reason to roll back: `report_health` names it.
Neither is a worker that fails for reasons of its own (`cluster.losses`).
"""

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress

from k8sfromscratch.core.lifecycle.keys import EXPOSED, TAKEN
from k8sfromscratch.machine_tool.layout import DROP_INS
from k8sfromscratch.provisioning.check.decisions.deployments import judge_rotation
from k8sfromscratch.provisioning.check.diagnosis import CRASHES_MAX, fail_with, list_causes
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, run_on_all
from k8sfromscratch.provisioning.cluster.health_checks import list_checks
from k8sfromscratch.provisioning.cluster.losses import note_silent_workers, run_on_working
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.batches import forecast_batches, note_batches
from k8sfromscratch.provisioning.disruption.disruption import note_interruptions, wait_for_disrupted
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import STOPPED, check_rollback_format, describe_effect
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.rollout import addon_pods, restarts


def _plan(machine: Machine) -> Iterator[Change]:
    pending = machine.pending
    name = machine.name
    if pending.needs_drain:
        note_interruptions(machine.deployment, name, "the drain")
    for unit, reason in pending.reasons.items():
        effect = describe_effect(unit, masters=len(machine.deployment.masters), is_drained=pending.needs_drain)
        yield Change(name, "start", unit) if reason == STOPPED else Change(name, "restart", unit, f"{reason}; {effect}")
    yield from (Change(name, "delete", unit, "the service stops") for unit, text in pending.units.items() if not text)
    yield from (Change(name, "delete", path, f"a copy stays in {DROP_INS}") for path in pending.drop_ins)
    if pending.has_work and not pending.units:
        yield Change(name, "check", "the services that an interrupted deployment has restarted")


def _note_batches(deployment: Deployment) -> None:
    series = restarts.list_series(deployment, {})
    forecasts = (forecast_batches(deployment, machines, is_drained=is_drained) for machines, is_drained in series)
    note_batches(deployment, [batch for forecast in forecasts for batch in forecast])


def _roll(deployment: Deployment) -> None:
    _go_back_on_failure(deployment, _roll_forward)


def _roll_forward(deployment: Deployment) -> None:
    earlier = deployment.lost
    run_on_working(_record_health, [machine for machine in deployment.active if not machine.is_new])
    restarts.require_tolerable(deployment, earlier)
    with suppress(StepFailed):  # then all add-ons must work afterwards
        deployment.broken_addons = addon_pods.list_unavailable(deployment)
    restarts.roll_forward(deployment)


def _record_health(machine: Machine) -> None:
    """A service that is new or stopped, or that an interrupted deployment has restarted, must work afterwards."""
    pending = machine.pending
    units = {unit for unit in machine.installation.release.units if pending.reasons.get(unit) != STOPPED}
    if pending.unfinished is not None:
        return
    checks = [check for check in list_checks(machine).values() if check.unit in units]
    if checks:
        results = zip(checks, machine.remote.test_health(checks), strict=True)
        pending.failed_before = frozenset(check for check, is_healthy in results if not is_healthy)


def _report_health(deployment: Deployment) -> None:
    keys = deployment.key_store.read()
    if keys and (not keys.rotation or (EXPOSED in keys.files and TAKEN in keys.files)):
        for finding in judge_rotation(keys):
            deployment.report.notify(f"Warning: {finding}")
    if deployment.old_failures:
        title = Code.EARLIER_FAILURES.mark(
            "all changes are made, but the cluster has failures that it had before them:"
        )
        fail_with("\n  - ".join((title, *deployment.old_failures)), list_causes(deployment, with_pods=True))


def _repeat_old_checks(machine: Machine) -> None:
    if checks := [check for check in machine.pending.checks if check in machine.pending.failed_before]:
        try:
            machine.remote.wait_until_healthy(checks, crashes_max=CRASHES_MAX)
        except StepFailed as error:
            machine.deployment.old_failures.append(str(error).partition("; end of its log:")[0])


def _check_cluster(deployment: Deployment) -> None:
    earlier = [machine for machine in deployment.lost if machine not in deployment.restarted]
    run_on_working(lambda machine: restarts.wait_until_healthy(machine, machine.pending.checks), deployment.active)
    restarts.require_tolerable(deployment, earlier)
    for master in deployment.active_masters[:1]:
        with restarts.raising_machine_broken(master):
            addon_pods.settle(deployment)
            wait_for_disrupted(deployment)
    run_on_all(_repeat_old_checks, deployment.active)
    restarts.require_tolerable(deployment, earlier)


def _confirm(deployment: Deployment) -> None:
    note_silent_workers(deployment)
    if deployment.is_rolling and len(deployment.active) + len(deployment.lost) == len(deployment.machines):
        _go_back_on_failure(deployment, _check_cluster)
    elif deployment.is_rolling:
        _check_cluster(deployment)  # the cause of a failure may be a machine that takes no part
    deployment.forget_pending()
    uncommitted = [
        machine
        for machine in deployment.active
        if not machine.is_untouched or not machine.installation.release.is_committed
    ]
    run_on_working(lambda machine: machine.remote.commit(), uncommitted)


def _go_back_on_failure(deployment: Deployment, work: Callable[[Deployment], None]) -> None:
    try:
        work(deployment)
    except restarts.MachineBroken as error:
        # The progress shows only the last lines, so the first one follows the service's log again.
        headline = str(error).partition("\n")[0].replace("; end of its log:", "")
        repeated = f"{headline}\n" if "; end of its log:" in str(error) else ""
        raise StepFailed(f"{error}\n{repeated}{_go_back(deployment, error.machines)}") from error


def _go_back(deployment: Deployment, broken: Collection[str]) -> str:
    """Returns the result for the user."""
    try:
        note_silent_workers(deployment)
        histories = restarts.read_histories(deployment)
        changed = {name: history for name, history in histories.items() if history.is_unfinished}
        if problem := check_rollback_format(changed):
            return f"The deployment cannot roll back: {problem}"
        restarts.roll_back(deployment, list(reversed(changed)), histories, broken)
    except StepFailed as error:
        remedy = Code.ROLLBACK_FAILED.mark("Repair the cause. Then deploy again, or run `kfs cluster rollback`")
        return f"Rolling back has failed too: {error}\n{remedy}"
    lasting = "; ".join(deployment.irreversible_steps)
    names = ", ".join(machine.name for machine in deployment.active if machine.name in changed) or "no machine"
    result = f"but these steps remain done: {lasting}" if lasting else "and the cluster runs as before"
    try:
        wait_for_disrupted(deployment)
    except StepFailed as error:
        done = f" These steps remain done: {lasting}." if lasting else ""
        title = Code.ROLLED_BACK.mark(f"The deployment has rolled back on {names}.{done}")
        return f"{title}\nAlso afterwards, {error}"
    lost = f" without {', '.join(machine.name for machine in deployment.lost)}" if deployment.lost else ""
    return Code.ROLLED_BACK.mark(
        f"The deployment has rolled back on {names}, {result}{lost}. Repair the cause and deploy again"
    )


roll_out = Procedure(
    "Rollout | Restart the services",
    _roll,
    _plan,
    describe=_note_batches,
    needs_changes=True,
)
"""Restarts services and switches to new code. It follows the last role with a service."""
confirm_rollout = Procedure("Rollout | The cluster is healthy", _confirm)
"""Runs the checks that had to wait for the restarts, and records the state to which a later deployment rolls back."""
report_health = Procedure("Checks | Earlier failures", _report_health)
"""Fails if the rollout has excused a failure that still exists. It is the last step, so that machines can leave before."""
