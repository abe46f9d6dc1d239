"""With `cni: none`, checks the machines for the user's network plugin, and waits until its network works.

    ports and mounts ─► … ─► `manifests` install the plugin ─► nodes are Ready ─► add-ons run ─► DNS answers everywhere

The waits follow the manifests, so that a deployment can repair a broken plugin. A user may also install the plugin
after the deployment. If no machine has one and none is on its way, the deployment ends with a notice instead.
"""

from collections.abc import Iterator

from k8sfromscratch.provisioning.check.diagnosis import fail_with, list_causes
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, once
from k8sfromscratch.provisioning.cluster.health_checks import build_dns_check, build_ready_check
from k8sfromscratch.provisioning.cluster.losses import run_on_working
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.manifests.network_plugin import find_entry
from k8sfromscratch.provisioning.plan import NO_NETWORK, Change
from k8sfromscratch.provisioning.preflight.requirements import find_plugin_problems
from k8sfromscratch.provisioning.rollout import addon_pods


@once
def _check(deployment: Deployment) -> None:
    """A machine with our software may already run the plugin."""
    if found := find_entry(deployment):
        new = [machine for machine in deployment.active if not machine.problems and not machine.facts.deployed]
        lines = [f"{machine.name}: {text}" for machine in new for text in find_plugin_problems(machine.facts, found[1])]
        if lines:
            raise StepFailed("\n".join(lines))


def _has_run(deployment: Deployment) -> bool:
    return any(machine.installation.has_joined for machine in deployment.active)


def _is_expected(deployment: Deployment) -> bool:
    """Also recognizes a plugin that we do not know, by the configuration that it has written in this deployment."""
    if _has_run(deployment):
        return True
    if found := find_entry(deployment):
        return found[0].wait is not False
    return bool(deployment.settings.manifests) and any(
        master.remote.read_installation(with_release=False).has_joined for master in deployment.active_masters
    )


def _plan(machine: Machine) -> Iterator[Change]:
    deployment = machine.deployment
    if machine.settings.cni == "none" and machine in deployment.active_masters[:1] and _has_run(deployment):
        yield from addon_pods.plan_moves(deployment.active_masters[0])


def _wait(machine: Machine, check: Check) -> None:
    try:
        machine.remote.wait_until_healthy([check])
    except Unreachable:
        raise
    except StepFailed as error:
        problem = str(error).partition("; end of its log:")[0]
        title = Code.NETWORK_UNAVAILABLE.mark(f"the network plugin does not work on {machine.name}: {problem}")
        fail_with(title, list_causes(machine.deployment, with_pods=True))


def _run(deployment: Deployment) -> None:
    if deployment.settings.cni == "flannel":
        return
    if not _is_expected(deployment):
        deployment.report.notify(NO_NETWORK)
        return
    run_on_working(lambda machine: _wait(machine, build_ready_check(machine)), deployment.active)
    for master in deployment.active_masters[:1]:
        addon_pods.wait_for_pods(master)
    if deployment.settings.addons.dns:
        run_on_working(lambda machine: _wait(machine, build_dns_check(machine)), deployment.active)
        if any(machine.is_new for machine in deployment.active):
            # Cilium taints a node until it runs there, so a replica can move to it only now.
            for master in deployment.active_masters[:1]:
                addon_pods.wait_for_pods(master)


check_plugins_needs = Procedure(
    "Preflight | The user's network plugin", check=lambda machine: _check(machine.deployment)
)
wait_for_users_network = Procedure("Network | The user's plugin connects the pods", _run, _plan)
