"""Role of the masters: apiserver, controller manager and scheduler.

By default, each is a service with its own user, which can read only its own keys. If the cluster's `control_plane` is
`single` or `compact`, the service kube-apiserver runs all three in one process.
"""

from k8sfromscratch.embedded.control_plane.config import APISERVER, CONTROLLER_MANAGER, SCHEDULER
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import select_checks
from k8sfromscratch.provisioning.operations.decorators import role
from k8sfromscratch.provisioning.operations.services import healthy, removed_services, services
from k8sfromscratch.provisioning.operations.units import combined_service, component
from k8sfromscratch.roles.control_plane.flags import describe_apiserver, describe_manager, describe_scheduler


@role("Control plane")
def control_plane(machine: Machine) -> None:
    """Runs the apiserver, the controller manager and the scheduler. Call it on masters, after `etcd`."""
    if machine.settings.control_plane != "separate":
        _run_in_one_process(machine)
        return
    services(APISERVER, component(machine, APISERVER, "Kubernetes API server", *describe_apiserver(machine)))
    manager = describe_manager(machine, CONTROLLER_MANAGER)
    scheduler = describe_scheduler(machine, SCHEDULER)
    services(
        "kube-controller-manager and kube-scheduler",
        component(machine, CONTROLLER_MANAGER, "Kubernetes controller manager", *manager),
        component(machine, SCHEDULER, "Kubernetes scheduler", *scheduler),
        checks=select_checks(machine, CONTROLLER_MANAGER, SCHEDULER),
    )
    _wait_for_apiserver(machine)


def _run_in_one_process(machine: Machine) -> None:
    parts = {
        APISERVER: describe_apiserver(machine),
        CONTROLLER_MANAGER: describe_manager(machine, APISERVER),
        SCHEDULER: describe_scheduler(machine, APISERVER),
    }
    description = "Kubernetes API server, controller manager and scheduler"
    module = "k8sfromscratch.embedded.control_plane"
    combined = combined_service(machine, APISERVER, description, module, parts)
    removed_services("No separate services", f"{CONTROLLER_MANAGER}.service", f"{SCHEDULER}.service", with_rollout=True)
    services(APISERVER, combined)
    _wait_for_apiserver(machine)


def _wait_for_apiserver(machine: Machine) -> None:
    """All services of a master load at the same time, so the deployment waits for them together."""
    healthy("etcd and kube-apiserver are healthy", *select_checks(machine, "etcd", APISERVER))
