"""Role of all nodes: kubelet, kube-proxy and flannel. With several masters, workers also get a load balancer for the
apiservers.

Kubelet and kube-proxy have separate identities. flanneld reads nodes, pods and NetworkPolicies as kube-proxy, and
writes the annotations of its own node as the kubelet, as kube-proxy does.
With `control_plane: compact`, the service kubelet runs all three.
"""

import json
import math
from dataclasses import replace
from typing import Any

from k8sfromscratch.components.balancer.config import BalancerFlags
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.machine_tool.layout import (
    API_PORT,
    BALANCER_PORT,
    CNI_PLUGINS,
    KUBERNETES,
    PKI,
    REGISTRY_PORT,
    VOLUMES,
)
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import select_checks
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.model.decisions.reserves import select_memory_reserve_mib, select_protected_mib
from k8sfromscratch.provisioning.model.sections.nodes import format_taint
from k8sfromscratch.provisioning.model.sections.programs import KUBELET_CONFIGURATION, build_kubelet_configuration
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, role
from k8sfromscratch.provisioning.operations.facts import Files, Texts, read_fact
from k8sfromscratch.provisioning.operations.files import Steps, select_changed
from k8sfromscratch.provisioning.operations.services import healthy, removed_services, services
from k8sfromscratch.provisioning.operations.units import Part, Service, combined_service, component
from k8sfromscratch.provisioning.system import PROTECTED_MEMORY

POD_PIDS_MAX = 4096
"""Enough for large application servers, and far below the kernel's limit for the whole machine (32,768 or more)."""
STOP_S = 20
"""Time of the kubelet to end, in addition to that of the pods."""
CRITICAL_PART = 1 / 3
"""Part of the time for the pods that only critical ones have, as in upstream's example."""
DESCRIPTIONS = {
    "kubelet": "Kubernetes node agent",
    "kube-proxy": "Kubernetes service proxy",
    "flanneld": "Overlay network of the pods",
}
NODE_LOGINS = "/var/lib/kubelet/config.json"
"""A kubelet uses these credentials for the images of all pods, and needs no restart after a change."""


@role("Node")
def node(machine: Machine) -> None:
    """Runs the kubelet, kube-proxy and flanneld. Call it on all machines, after `runtime` and `control_plane`."""
    if machine.settings.registry:
        _registry_login("The registry's password")
    if machine.uses_balancer:
        services("apiserver-balancer", _balancer(machine))
        healthy("An apiserver is reachable", *select_checks(machine, "apiserver-balancer"))
    builders = {"kubelet": _kubelet, "kube-proxy": _proxy, "flanneld": _flannel}
    parts = {name: builders[name](machine) for name in machine.settings.node_services}
    is_compact = machine.settings.control_plane == "compact"
    wanted = [_combine(machine, parts)] if is_compact else [_separate(machine, *part) for part in parts.items()]
    if is_compact:
        removed_services("No separate services", "kube-proxy.service", "flanneld.service", with_rollout=True)
    services("The node's services", *wanted)
    healthy("The node's services are healthy", *select_checks(machine, "kubelet", "flanneld", "kube-proxy"))


def _separate(machine: Machine, name: str, part: Part) -> Service:
    stop_s = _find_stop_s(machine) if name == "kubelet" else STOP_S
    return component(machine, name, DESCRIPTIONS[name], *part, stop_s=stop_s)


def _combine(machine: Machine, parts: dict[str, Part]) -> Service:
    description = "Kubernetes node agent and network"
    module = "k8sfromscratch.embedded.node"
    values = {"stop_s": _find_stop_s(machine), "has_flannel": "flanneld" in parts}
    return combined_service(machine, "kubelet", description, module, parts, **values)


def _find_stop_s(machine: Machine) -> int:
    return STOP_S + math.ceil(machine.settings.shutdown_grace_s)


def _kubelet(machine: Machine) -> Part:
    settings = machine.settings
    access = machine.kubeconfig("kubelet")
    # Deleting images would not help if others fill the disk that the machine shares with its host.
    shared_disk: dict[str, Any] = {"image_gc_high_threshold": 100}
    flags = KubeletFlags(
        kubeconfig=access.path,
        hostname_override=machine.name,
        node_ip=[*machine.ips],
        # No pod can reach the node before its taints. The role `addons` changes them later.
        register_with_taints=[format_taint(taint) for taint in machine.taints],
        cluster_dns=[machine.data.dns_address],
        cluster_domain=settings.cluster_domain,
        tls_cert_file=f"{PKI}/kubelet.crt",
        tls_private_key_file=f"{PKI}/kubelet.key",
        client_ca_file=f"{PKI}/ca.crt",
        pod_manifest_path=f"{KUBERNETES}/manifests",
        authentication_token_webhook=True,
        pod_max_pids=POD_PIDS_MAX,
        cgroup_driver=settings.cgroup_driver,
        seccomp_default=True,
        enable_system_log_query=True,
        # Only the client certificate: upstream has no controller that approves requests for serving certificates. The
        # role `renewal` renews the serving certificate.
        rotate_certificates=True,
        shutdown_grace_period=settings.shutdown_grace_s,
        shutdown_grace_period_critical_pods=settings.shutdown_grace_s * CRITICAL_PART,
        eviction_hard=machine.eviction_hard,
        local_volumes_dir=VOLUMES,
        sized_volumes=not machine.data.shares_disk,  # images would take the space of the lab's host
        container_runtime_endpoint=machine.runtime_endpoint,
        **(shared_disk if machine.data.shares_disk else {}),
    )
    flags, protection = _reserve_memory(machine, flags)
    inputs = [machine.pki.authority(), *machine.pki.certificate(f"kubelet-server-{machine.name}", "root", at="kubelet")]
    if machine.find_program("kubelet"):  # upstream's kubelet has some settings only in a file
        configuration = json.dumps(build_kubelet_configuration(machine.build_argv(flags)), indent=2) + "\n"
        inputs.append(File(KUBELET_CONFIGURATION, configuration, has_secrets=False))
    return flags, [*inputs, protection, access]


def _reserve_memory(machine: Machine, flags: KubeletFlags) -> tuple[KubeletFlags, File]:
    """Returns the flags with the services' reserve, unless the user has set one, and the file that protects it."""
    users = KubeletFlags.parse(machine.build_argv(flags))
    reserve_mib = users.count_reserved()["memory"] // 2**20
    # A flag of the user replaces ours completely, also if it only reserves processors.
    unused = [name for name in ("kube_reserved", "system_reserved") if not getattr(users, name)]
    if unused and "memory" not in users.kube_reserved | users.system_reserved and not users.reserved_memory:
        reserve_mib = select_memory_reserve_mib(
            machine.memory_mib, machine.settings.control_plane, is_master=machine.is_master
        )
        reserve: dict[str, Any] = {unused[0]: {"memory": f"{reserve_mib}Mi"}}
        flags = replace(flags, **reserve)
    return flags, File(PROTECTED_MEMORY, f"[Slice]\nMemoryMin={select_protected_mib(reserve_mib)}M\n", PUBLIC)


def _proxy(machine: Machine) -> Part:
    access = machine.kubeconfig("kube-proxy")
    metrics: dict[str, Any] = {"metrics_bind_address": "0.0.0.0:10249"} if machine.settings.has_prometheus else {}
    ranges = [*map(str, machine.settings.pod_ranges)]
    flags = ProxyFlags(kubeconfig=access.path, hostname_override=machine.name, cluster_cidr=ranges, **metrics)
    if not machine.settings.fast_failover:
        return flags, [machine.pki.authority(), access]
    writer = machine.kubeconfig("kubelet")
    return replace(flags, node_kubeconfig=writer.path), [machine.pki.authority(), access, writer]


def _flannel(machine: Machine) -> Part:
    # The Node authorizer allows a kubelet to read only its own node. kube-proxy may read all nodes and change none.
    reader = machine.kubeconfig("kube-proxy")
    writer = machine.kubeconfig("kubelet")
    flags = FlannelFlags(
        kubeconfig_file=reader.path,
        node_kubeconfig_file=writer.path,
        node_name=machine.name,
        public_ip=machine.find_ip(4),
        public_ipv6=machine.find_ip(6),
        cluster_cidr=[*map(str, machine.settings.pod_ranges)],
        backend=machine.settings.backend,
        cni_bin_dir=CNI_PLUGINS,
        direct_routing=machine.settings.direct_routing,
        # A check after a change starts about 15 programs.
        iptables_resync=FlannelFlags.iptables_resync * max(machine.data.timeout_factor, 1),
        container_runtime_endpoint=machine.runtime_endpoint,
    )
    return flags, [machine.pki.authority(), reader, writer]


def _balancer(machine: Machine) -> Service:
    authority = machine.pki.authority()
    backends = [f"{master.address}:{API_PORT}" for master in machine.deployment.masters]
    flags = BalancerFlags(port=BALANCER_PORT, backends=backends, certificate_authority=authority.path)
    return component(machine, "apiserver-balancer", "Load balancer for the Kubernetes API servers", flags, [authority])


@machine_operation(lambda: {Texts: [NODE_LOGINS], Files: [NODE_LOGINS]})
def _registry_login(machine: Machine) -> Commands:
    """Keeps the other entries of the kubelet's credentials."""
    address = f"{machine.deployment.masters[0].address}:{REGISTRY_PORT}"
    present = read_fact(machine, Texts, [NODE_LOGINS]).get(NODE_LOGINS, "")
    try:
        text = machine.pki.login("registry").add_to_docker_config(present, address)
    except ValueError as error:
        raise StepFailed(f"{NODE_LOGINS} cannot get the registry's password: {error}. Correct or delete it") from error
    if changed := select_changed(machine, [File(NODE_LOGINS, text)], read_fact(machine, Files, [NODE_LOGINS])):
        yield Steps(files=changed)
