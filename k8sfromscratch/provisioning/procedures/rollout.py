"""Changes a running cluster one machine at a time, and goes back if it is not healthy afterwards.

    roles: write files, prepare code ─► `roll_out`: masters, workers ─► add-ons, checks ─► `confirm_rollout`
                                             └───────────── not healthy ─────────────┴─► all machines go back

The roles start services that do not run, and leave all restarts to these procedures (`Machine.pending`). A deploy that
ends with pending restarts fails.
"""

from collections.abc import Callable, Iterator

from k8sfromscratch.core.lifecycle.rollout import STOPPED, check_way_back, describe_effect
from k8sfromscratch.machine_tool.layout import DROP_INS
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, run_on_all
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.procedures import addon_pods, restarts


def _plan(machine: Machine) -> Iterator[Change]:
    pending, name = machine.pending, machine.name
    for unit, reason in pending.reasons.items():
        effect = describe_effect(unit, masters=len(machine.deployment.masters), is_drained=pending.needs_drain)
        yield Change(name, "start", unit) if reason == STOPPED else Change(name, "restart", unit, f"{reason}; {effect}")
    yield from (Change(name, "delete", unit, "the service stops") for unit, text in pending.units.items() if not text)
    yield from (Change(name, "delete", path, f"a copy stays in {DROP_INS}") for path in pending.drop_ins)
    if pending.has_work and not pending.units:
        yield Change(name, "check", "the services that an interrupted deployment has restarted")


def _check_cluster(deployment: Deployment) -> None:
    run_on_all(lambda each: restarts.wait_until_healthy(each, each.pending.checks), deployment.active)
    for master in deployment.active_masters[:1]:
        with restarts.blaming(master):
            addon_pods.settle(deployment)


def _confirm(deployment: Deployment) -> None:
    if deployment.is_rolling and len(deployment.active) == len(deployment.machines):
        _go_back_on_failure(deployment, _check_cluster)
    elif deployment.is_rolling:
        _check_cluster(deployment)  # the cause of a failure may be a machine that takes no part
    deployment.forget_pending()
    open_ = [each for each in deployment.active if deployment.has_changed or not each.installation.release.is_committed]
    run_on_all(lambda each: each.remote.commit(), open_)


def _go_back_on_failure(deployment: Deployment, work: Callable[[Deployment], None]) -> None:
    try:
        work(deployment)
    except restarts.MachineBroken as error:
        # The progress shows only the last lines, so the first one follows the service's log again.
        headline = str(error).partition("\n")[0].removesuffix("; end of its log:")
        raise StepFailed(f"{error}\n{headline}\n{_go_back(deployment, error.machine)}") from error


def _go_back(deployment: Deployment, broken: str) -> str:
    """Returns the result for the user."""
    try:
        histories = restarts.read_histories(deployment)
        changed = {name: history for name, history in histories.items() if history.is_unfinished}
        if problem := check_way_back(changed):
            return f"The deployment cannot go back: {problem}"
        restarts.roll_back(deployment, list(reversed(changed)), histories, first=broken)
    except StepFailed as error:
        return f"Going back has failed too: {error}\nRepair the cause. Then deploy again, or run `kfs cluster rollback`"
    lasting = "; ".join(deployment.lasting_steps)
    result = f"but these steps remain done: {lasting}" if lasting else "and the cluster runs as before"
    return f"The deployment has gone back on {', '.join(changed) or 'no machine'}, {result}. Repair the cause and deploy again"


roll_out = Procedure(
    "Rollout | Restart one machine at a time",
    lambda deployment: _go_back_on_failure(deployment, restarts.roll_forward),
    _plan,
    needs_changes=True,
)
"""Restarts services and switches to new code. It follows the last role with a service."""
confirm_rollout = Procedure("Rollout | The cluster is healthy", _confirm)
"""Runs the checks that had to wait for the restarts, and records the state to which a later deployment goes back."""
