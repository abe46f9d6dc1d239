"""Role of the masters: apiserver, controller manager and scheduler.

By default, each is a service with its own user, which can read only its own keys. If the cluster's `control_plane` is
`single`, the service kube-apiserver runs all three in one process.
"""

from pyinfra.api import DeployError

from k8sfromscratch.embedded.control_plane.config import APISERVER, CONTROLLER_MANAGER, SCHEDULER
from k8sfromscratch.roles.control_plane.flags import (
    NO_PROFILES,
    apiserver_argv,
    apiserver_files,
    controller_manager_argv,
    scheduler_argv,
    scheduler_files,
    select_metrics_address,
)
from k8sfromscratch.roles.lib.cluster import get_setting
from k8sfromscratch.roles.lib.component import component_unit, install_programs
from k8sfromscratch.roles.lib.files import files
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import build_http_check, healthy, removed_services, services
from k8sfromscratch.roles.lib.settings import add_user_flags, find_program
from k8sfromscratch.roles.pki import REMOTE, authority, kubeconfig, signing_authority, trusted_authorities


@role(
    "Control plane",
    data_defaults=select_defaults(
        "api_address",
        "api_names",
        "api_virtual_address",
        "apiserver_flags",
        "authentication_config",
        "cluster_domain",
        "control_plane",
        "controller_manager_flags",
        "external_etcd",
        "history_minutes",
        "kubeadm_join",
        "metrics_address",
        "monitoring",
        "node_monitor_grace_period_s",
        "node_port_range",
        "patience",
        "pod_cidr",
        "programs",
        "scheduler_config",
        "scheduler_flags",
        "service_cidr",
    ),
)
def control_plane() -> None:
    """Runs the apiserver, the controller manager and the scheduler. Call it on masters, after `etcd`."""
    is_single = get_setting("control_plane") == "single"
    if is_single and (replaced := [name for name in (APISERVER, CONTROLLER_MANAGER, SCHEDULER) if find_program(name)]):
        raise DeployError(f"programs: {replaced[0]} needs control_plane: separate")
    server_files = apiserver_files(APISERVER)
    manager_user, scheduler_user = (APISERVER, APISERVER) if is_single else (CONTROLLER_MANAGER, SCHEDULER)
    manager_config = kubeconfig(
        "controller-manager",
        user="system:kube-controller-manager",
        at="/etc/kubernetes/controller-manager.kubeconfig",
        owner=manager_user,
    )
    scheduler_config = kubeconfig(
        "scheduler", user="system:kube-scheduler", at="/etc/kubernetes/scheduler.kubeconfig", owner=scheduler_user
    )
    scheduler_inputs = [scheduler_config, *scheduler_files(scheduler_user)]
    signing = signing_authority(manager_user)
    files(name="Certificates and kubeconfigs", wanted=[*server_files, *signing, manager_config, *scheduler_inputs])
    apiserver = [*apiserver_argv(), *NO_PROFILES]
    manager = [*controller_manager_argv(manager_config), *NO_PROFILES]
    scheduler = [*scheduler_argv(scheduler_config), *NO_PROFILES]
    if is_single:
        removed_services(
            name="No separate services",
            units=[f"{CONTROLLER_MANAGER}.service", f"{SCHEDULER}.service"],
            with_rollout=True,
        )
        text = component_unit(
            APISERVER,
            "control_plane",
            package="k8sfromscratch.embedded",
            argv=[
                *(APISERVER, *add_user_flags("apiserver", apiserver)),
                *(CONTROLLER_MANAGER, *add_user_flags("controller_manager", manager)),
                *(SCHEDULER, *add_user_flags("scheduler", scheduler)),
            ],
            reads=[authority(), *server_files, *signing, manager_config, *scheduler_inputs],
            description="Kubernetes API server, controller manager and scheduler",
        )
        _serve(text)
        return
    install_programs(APISERVER, CONTROLLER_MANAGER, SCHEDULER)
    _serve(
        component_unit(
            APISERVER,
            "apiserver",
            argv=apiserver,
            reads=[authority(), *server_files],
            description="Kubernetes API server",
        )
    )
    address = select_metrics_address().replace("0.0.0.0", "127.0.0.1")
    services(
        name="kube-controller-manager and kube-scheduler",
        units={
            f"{CONTROLLER_MANAGER}.service": component_unit(
                CONTROLLER_MANAGER,
                "controller_manager",
                argv=manager,
                reads=[authority(), trusted_authorities(), *signing, manager_config],
                description="Kubernetes controller manager",
            ),
            f"{SCHEDULER}.service": component_unit(
                SCHEDULER,
                "scheduler",
                argv=scheduler,
                reads=[trusted_authorities(), *scheduler_inputs],
                description="Kubernetes scheduler",
            ),
        },
        checks={
            f"{CONTROLLER_MANAGER}.service": build_http_check(f"https://{address}:10257/healthz", ca="-"),
            f"{SCHEDULER}.service": build_http_check(f"https://{address}:10259/healthz", ca="-"),
        },
    )


def _serve(unit: str) -> None:
    """Starts the apiserver's service, and waits until it and etcd are healthy."""
    services(name=APISERVER, units={f"{APISERVER}.service": unit})
    member = {"etcd.service": build_http_check("http://127.0.0.1:2381/health")}
    # Both load at the same time, so the deployment waits for them together.
    healthy(
        name="etcd and kube-apiserver are well",
        units={
            **({} if get_setting("external_etcd") else member),
            f"{APISERVER}.service": build_http_check("https://127.0.0.1:6443/readyz", ca=f"{REMOTE}/ca.crt"),
        },
        timeout_s=120,
    )
