"""The checks that show whether a machine is healthy. Roles wait for them, and a diagnosis runs them all."""

import shlex

from k8sfromscratch.machine_tool.layout import API_PORT, PKI
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.connections.remote import Check

CONTROL_PLANE_S = 120
CLUSTER_S = 90
NODE_S = 180
"""flannel needs the control plane, and a worker may start it long before that is ready."""
PLUGIN_S = 300
"""The user's network plugin may have to pull its images, or to compile its programs after a boot."""
HAS_CRI = "run sh -c " + shlex.quote(
    'found=$(ctr plugins list --detailed id==cri) && ! echo "${found:-Message: the plugin cri is off}" | grep Message: >&2'
)
"""containerd also starts and responds if a plugin has failed."""
NODE_PAGES = {"kubelet": "10248/healthz", "flanneld": "10247/healthz", "kube-proxy": "10256/livez"}


def http_check(name: str, url: str, *, ca: str = "", timeout_s: int = 60) -> Check:
    """Returns the check that the URL of a service returns status 200. The CA `-` accepts any certificate."""
    return Check(f"{name}.service", shlex.join(filter(None, ("http", url, ca))), timeout_s)


def select_checks(machine: Machine, *names: str) -> list[Check]:
    """Returns those of the named checks that the machine has."""
    checks = list_checks(machine)
    return [checks[name] for name in names if name in checks]


def list_checks(machine: Machine) -> dict[str, Check]:
    """Returns the check of each component by its name, and those named `node` and `dns`. Raises StepFailed."""
    settings = machine.settings
    is_compact = settings.control_plane == "compact"
    has_flannel = settings.cni == "flannel"
    checks = _list_masters_checks(machine) if machine.is_master else {}
    if machine.containerd:
        words = "run ctr version" if settings.runtime == "docker" else HAS_CRI
        checks["containerd"] = Check(machine.containerd.unit, words)
    if settings.runtime == "docker":
        checks["docker"] = Check("docker.service", "run docker version")
        checks["cri-dockerd"] = Check("cri-dockerd.service", "run test -S /run/cri-dockerd.sock")
    if machine.uses_balancer:
        checks["apiserver-balancer"] = http_check("apiserver-balancer", "http://127.0.0.1:10246/healthz")
    for name, page in NODE_PAGES.items():
        if name in settings.node_services:
            checks[name] = http_check("kubelet" if is_compact else name, f"http://127.0.0.1:{page}", timeout_s=NODE_S)
    checks["node"] = build_ready_check(machine, "" if has_flannel else "/etc/cni/net.d")
    if settings.addons.dns and (has_flannel or machine.installation.has_joined):
        checks["dns"] = build_dns_check(machine)
    return checks


def build_ready_check(machine: Machine, networks: str = "") -> Check:
    """Returns the check that the node is Ready. It need not be while the directory `networks` has no configuration."""
    return Check(
        "kubelet.service", shlex.join(filter(None, ("node", machine.name, networks))), _find_network_s(machine)
    )


def build_dns_check(machine: Machine) -> Check:
    """Returns the check that the machine reaches the cluster's DNS at its Service address."""
    settings = machine.settings
    data = machine.data
    query = ("dns", data.dns_address, f"kubernetes.default.svc.{settings.cluster_domain}", data.api_service_address)
    has_own_proxy = settings.kube_proxy and settings.control_plane != "compact"
    return Check(
        "kube-proxy.service" if has_own_proxy else "kubelet.service", shlex.join(query), _find_network_s(machine)
    )


def _find_network_s(machine: Machine) -> int:
    return CLUSTER_S if machine.settings.cni == "flannel" else PLUGIN_S


def _list_masters_checks(machine: Machine) -> dict[str, Check]:
    settings = machine.settings
    authority = f"{PKI}/ca.crt"
    pages = {} if settings.external_etcd else {"etcd": ("http://127.0.0.1:2381/health", "")}
    pages["kube-apiserver"] = f"https://127.0.0.1:{API_PORT}/readyz", authority
    if settings.control_plane == "separate":
        is_local = settings.has_prometheus or settings.metrics_address.is_unspecified
        address = "127.0.0.1" if is_local else settings.metrics_address
        pages["kube-controller-manager"] = f"https://{address}:10257/healthz", "-"
        pages["kube-scheduler"] = f"https://{address}:10259/healthz", "-"
    if settings.api_virtual_address:
        pages["api-address"] = f"https://{settings.api_virtual_address}:{API_PORT}/readyz", authority
    return {name: http_check(name, url, ca=ca, timeout_s=CONTROL_PLANE_S) for name, (url, ca) in pages.items()}
