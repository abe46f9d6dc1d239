"""Returns the cluster to the version before its last upgrade, or rolls an interrupted deployment back.

Each machine has kept its earlier code, units and settings (`machine_tool.releases`), so the control host does not need
that version. The user's objects, keys and certificates stay as they are.

A deployment rolls back by itself if a service ends three times, but not for a failed check if it has left out a
machine. Admission policies that only the new add-ons have are deleted, because they can reject the requests of the
earlier add-ons. Other objects that the new version has added, such as ConfigMaps and roles, remain. Machines that have
joined in the same deployment remain too, with the new version. After a downgrade with `--allow-downgrade`, the later
admission policies remain too.

After a master's power failure, its etcd must start once before a rollback to 0.37.1, which cannot repair a torn write
in the log of a later release.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch.provisioning.check.decisions.machines import judge_machines
from k8sfromscratch.provisioning.check.diagnosis import fail_with, observe_machines
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, once
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.cluster.losses import run_on_working
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.disruption import confirm, wait_for_disrupted
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import History, Release, count_tolerated, plan_rollback
from k8sfromscratch.provisioning.notices import abbreviate
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.rollout.restarts import RollbackStopped, read_histories, roll_back


@once
def _select_machines(deployment: Deployment) -> tuple[list[str], dict[str, History]]:
    hold_lock(deployment)
    failures = [
        finding for finding in judge_machines(list(observe_machines(deployment).values())) if not finding.is_warning
    ]
    missing = [machine.name for machine in deployment.machines if not machine.is_active]
    if missing != _list_down(deployment) or len(missing) > _count_tolerated(deployment):
        fail_with(
            Code.MACHINES_MISSING.mark(
                "a rollback needs all masters, and all workers but `max_failed_workers`, so that few nodes stay newer"
                " than the masters: start"
                f" {', '.join(missing)}, and use no --limit. Without a lost machine, deploy the earlier version with"
                " --allow-downgrade and --prune"
            ),
            failures,
        )
    histories = read_histories(deployment)
    names = plan_rollback(histories)
    if isinstance(names, str):
        raise StepFailed(f"the rollback stops before any change: {names}")
    if lasting := [finding for finding in failures if finding.outlasts_restarts and finding.machine not in missing]:
        fail_with(
            Code.CLUSTER_UNHEALTHY.mark(
                "the rollback stops before any change, because the services would not become healthy"
            ),
            lasting,
        )
    _refuse_stranded_volumes([machine for machine in deployment.machines if machine.name in names])
    return names, histories


def _list_down(deployment: Deployment) -> list[str]:
    """Returns the workers to which the run has had no connection."""
    return [machine.name for machine in deployment.machines if machine.is_unreachable and not machine.is_master]


def _count_tolerated(deployment: Deployment) -> int:
    return count_tolerated(deployment.settings.max_failed_workers, len(deployment.machines) - len(deployment.masters))


def _refuse_stranded_volumes(machines: Sequence[Machine]) -> None:
    found = run_on_working(lambda machine: machine.remote.list_stranded_volumes(), machines)
    if stranded := [f"{name} on {machine.name}" for machine, names in found.items() for name in names]:
        raise StepFailed(
            f"the rollback stops before any change: the earlier release cannot mount the volumes {', '.join(stranded)}."
            " Delete their claims first, or stay on this release",
            code=Code.VOLUME_AT_RISK,
        )


def _plan(machine: Machine) -> Iterator[Change]:
    names, histories = _select_machines(machine.deployment)
    if machine.name in names:
        history = histories[machine.name]
        yield Change(
            machine.name, "restore", f"k8sfromscratch {history.earlier or history.current}", "its services restart"
        )


def _run(deployment: Deployment) -> None:
    names, histories = _select_machines(deployment)
    try:
        roll_back(deployment, names, histories)
    except RollbackStopped as error:
        result = Code.ROLLBACK_FAILED.mark(
            f"The rollback has stopped at {error.machines}. Repair it and repeat the command, or run `kfs cluster"
            " apply`, which installs this host's version and settings"
        )
        raise StepFailed(f"{error}\n{result}") from error
    release = histories[names[-1]].earlier or histories[names[-1]].current
    if newer := [name for name, history in histories.items() if name not in names and _is_newer(history, release)]:
        result = f"{', '.join(names)} rolled back to {release}. Repeat the command for {abbreviate(newer)}."
    else:
        result = f"The cluster runs {release} again."
    deployment.report.notify(f"{result} The next `apply` installs your computer's version.")
    wait_for_disrupted(deployment)
    confirm(deployment)
    if left := ", ".join(dict.fromkeys((*_list_down(deployment), *(machine.name for machine in deployment.lost)))):
        raise StepFailed(
            f"the rollback is complete except on {left}: start {left}, and repeat `kfs cluster rollback`",
            code=Code.WORKER_LEFT_OUT,
        )


def _is_newer(history: History, release: Release | None) -> bool:
    """Returns whether the machine has completed an upgrade from this release, which a lost worker had only begun."""
    return release is not None and release.is_same_code(history.earlier) and not release.is_same_code(history.current)


go_back = Procedure("Rollback | Roll back", _run, _plan, lambda machine: _select_machines(machine.deployment))
