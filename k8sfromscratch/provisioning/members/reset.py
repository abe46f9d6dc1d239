"""Removes everything that the roles have installed.

    first deployment ─► `remember_state` saves what the machine had ─► … ─► `reset_machines` removes the rest, and restores it

Both are shell scripts, because a machine may have no Python before the first role and after the last step.
`provisioning.system.RESET` lists what they handle. The record is removed last, so an interrupted reset continues.
"""

from k8sfromscratch.machine_tool.layout import KUBELET_KUBECONFIG, ORIGINAL_STATE, PKI
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, run_on_all
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.preflight.requirements import NO_SUDO


def _plan_record(machine: Machine) -> list[Change]:
    change = Change(machine.name, "create", ORIGINAL_STATE, "the original state, for `destroy`")
    return [] if machine.installation.is_remembered else [change]


def _remember(deployment: Deployment) -> None:
    run_on_all(lambda machine: machine.remote.remember_state(), filter(_plan_record, deployment.active))


def reset_machine(deployment: Deployment, name: str, remote: Remote, *, keeps_volumes: bool = False) -> None:
    """With `keeps_volumes`, the files of local persistent volumes remain. Raises StepFailed."""
    for kept in remote.reset(keeps_volumes=keeps_volumes):
        deployment.report.notify(f"{name} keeps {kept}")


def _reset(deployment: Deployment) -> None:
    run_on_all(lambda machine: reset_machine(deployment, machine.name, machine.remote), deployment.active)


def _check_owner(machine: Machine) -> None:
    """If the keys on this host were lost, only the cluster's name can show the owner."""
    hold_lock(machine.deployment)
    if not machine.remote.is_root():
        raise StepFailed(f"{machine.name}: {NO_SUDO}")
    own_file = machine.data.pki_directory / "ca.crt"
    authorities = machine.remote.read_text(f"{PKI}/ca.crt")
    if own_file.exists() and authorities.strip():
        if not _split_certificates(own_file.read_text()) & _split_certificates(authorities):
            raise StepFailed(
                f"{machine.name} has the certificate authority of another cluster than {own_file.parent}, so no machine"
                " is reset: remove the machine from the file. If these keys are outdated, move their directory away",
                code=Code.OTHER_CLUSTER,
            )
        return
    context = machine.remote.read_text(KUBELET_KUBECONFIG).partition("current-context:")[2].partition("\n")[0]
    if context and (cluster := context.strip().rpartition("@")[2]) != machine.data.cluster_name:
        raise StepFailed(
            f"{machine.name} belongs to the cluster {cluster}, and not to {machine.data.cluster_name}, so no machine is"
            " reset: correct the cluster's name, or remove the machine from the file",
            code=Code.OTHER_CLUSTER,
        )


def _split_certificates(bundle: str) -> set[str]:
    """During a rotation, a file contains two certificates."""
    return set("".join(bundle.split()).split("-----ENDCERTIFICATE-----")) - {""}


remember_state = Procedure("Base | Remember the original state", _remember, _plan_record, is_local=True)
"""Saves the state that `reset` restores. It precedes the first role."""
reset_machines = Procedure(
    "Reset | Remove the cluster",
    _reset,
    lambda machine: [Change(machine.name, "delete", "the cluster's software, pods and data")],
    _check_owner,
)
"""Changes no machine if one belongs to another cluster, or if root's commands fail on it."""
