"""Gives new sandboxes to the pods that could no longer restart a container, or be debugged.

A sandbox keeps the OCI runtime with which it has started, and that program can refuse the containers of a later
containerd. No table of versions decides this: the machine starts a container with each such program.

The pods stay on their node, and keep their names and their emptyDir volumes. So this also works for pods without a
controller, and in a cluster of one machine. Pods that never restart a container keep running until they end.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.disruption.disruption import Disruption, find_master
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.notices import logger
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.rollout.decisions.sandboxes import StaleSandbox, plan_rounds


def _has_other_runtimes(machine: Machine) -> bool:
    """Spares most machines the trial. runc has no path here, and accepts each version of the specification."""
    found = machine.installation.oci_runtimes
    is_bundled = machine.settings.containerd_program == "bundled"
    return any(not (is_bundled and path.startswith(f"{machine.artifacts.environment.runtime.root}/")) for path in found)


def _list_stale(machine: Machine) -> list[StaleSandbox]:
    if machine.settings.runtime != "containerd" or machine.containerd is None:
        return []
    if not (stale := machine.remote.list_stale_sandboxes(machine.containerd)):
        return []
    finishing = _require_api(machine).list_finishing_pods(machine.name)
    return [sandbox for sandbox in stale if sandbox.pod not in finishing]


def _require_api(machine: Machine) -> MasterRemote:
    if (master := find_master(machine.deployment)) is None:
        raise StepFailed(f"pods on {machine.name} must restart, which needs a master", code=Code.NO_APISERVER)
    return master.remote


def _plan(machine: Machine) -> Iterator[Change]:
    if not _has_other_runtimes(machine):
        return
    if machine.deployment.is_executing or not machine.pending.has_work:
        for sandbox in _list_stale(machine):
            yield Change(machine.name, "restart", f"pod {sandbox.pod}", f"{sandbox.oci_runtime} starts no containers")
    else:
        machine.deployment.report.notes.append(
            f"{machine.name}: pods restart if their earlier OCI runtime does not work with the new containerd"
        )


def renew(machines: Sequence[Machine]) -> None:
    """Handles one machine at a time. Raises StepFailed."""
    for machine in machines:
        if stale := _list_stale(machine):
            _renew(machine, stale)


def _renew(machine: Machine, stale: Sequence[StaleSandbox]) -> None:
    assert machine.containerd is not None
    if missing := sorted({sandbox.oci_runtime for sandbox in stale if sandbox.is_runtime_missing}):
        raise StepFailed(
            f"pods on {machine.name} have started with {', '.join(missing)}, which no longer exists: install it again,"
            f" or run `kfs cluster reboot {machine.name}`",
            code=Code.PROGRAM_MISSING,
        )
    api = _require_api(machine)
    for pods in plan_rounds([sandbox.pod for sandbox in stale], api.read_workloads([])):
        disruption = Disruption(machine.deployment, api, machine.name, only=pods)
        disruption.record_when_replicated()
        logger.info(f"{machine.name}: restarting the pods {', '.join(pods)}")
        machine.remote.end_sandboxes(machine.containerd, [sandbox.id for sandbox in stale if sandbox.pod in pods])
        disruption.wait_for_new_containers()


def _run(deployment: Deployment) -> None:
    renew([machine for machine in deployment.active if _has_other_runtimes(machine)])


renew_sandboxes = Procedure("Rollout | Restart pods with an outdated runtime", _run, _plan, needs_changes=True)
"""It follows `roll_out`, and precedes the steps that wait for pods."""
