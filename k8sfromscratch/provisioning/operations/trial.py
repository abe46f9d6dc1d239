"""Lets a new machine prove that it can run containers, before it gets anything but the node bundle.

The preflight's rules know only the causes that we have met. The trial also finds the others, such as a file system
without overlays, or a security policy. The machines of a lab skip it, because their provider has prepared them.
"""

from pyinfra.context import state

from k8sfromscratch.provisioning.cluster import runtimes
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.container_calls import Trial
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.model.sections.containerd import read_storage
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation


@machine_operation()
def container_trial(machine: Machine) -> Commands:
    """Ends the deployment if no container starts. The trial is not a change."""
    is_new = KUBELET not in machine.installation.release.units and not machine.data.is_lab
    if is_new and machine.deployment.is_executing and machine.settings.runtime == "containerd":
        trial = _plan_trial(machine)
        if cause := machine.remote.try_container(trial):
            machine.remote.withdraw(
                with_layers=not machine.facts.deployed, with_record=not machine.installation.is_remembered
            )
            state.config.FAIL_PERCENT = 0
            raise StepFailed(
                f"{machine.name} cannot start a container from {trial.root}: {cause}\nThe machine is as it was before."
                f" If the cause is the file system of {trial.root}, mount ext4, XFS or btrfs there",
                code=Code.CONTAINER_TRIAL_FAILED,
            )
    yield from ()


def _plan_trial(machine: Machine) -> Trial:
    assert machine.containerd is not None
    settings = machine.settings
    programs = f"{machine.artifacts.environment.runtime.root}/bin"
    root, snapshotter = read_storage(machine.containerd_configs)
    is_bundled = settings.containerd_program == "bundled"
    return Trial(
        root=root or machine.containerd.root,
        programs=programs,
        containerd=f"{programs}/containerd" if is_bundled else machine.facts.containerd,
        # Other snapshotters need the user's settings, and may have data outside of the root.
        snapshotter="overlayfs" if snapshotter in ("", "overlayfs") else "native",
        oci_runtime="crun" if is_bundled and runtimes.can_use_crun(machine.facts, settings.cgroup_driver) else "runc",
        image=machine.artifacts.image("pause").archive,
    )
