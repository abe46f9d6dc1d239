"""Role of all nodes: kubelet, kube-proxy and flannel. With several masters, workers also get a load balancer for the
apiservers.

Kubelet and kube-proxy have separate identities. flanneld reads nodes, pods and NetworkPolicies as kube-proxy, and
writes the annotations of its own node as the kubelet.
"""

import json
import math
from collections.abc import Mapping
from typing import Any

from pyinfra.context import host

from k8sfromscratch.components.balancer.config import BalancerFlags
from k8sfromscratch.components.cri_dockerd.config import DockerFlags
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.provisioning.cluster.sections.nodes import format_taint
from k8sfromscratch.provisioning.cluster.sections.programs import KUBELET_CONFIGURATION, build_kubelet_configuration
from k8sfromscratch.roles.lib.cluster import (
    API_PORT,
    BALANCER_PORT,
    get_setting,
    is_monitored,
    masters,
    node_of,
    uses_balancer,
)
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.component import component_unit, install_programs
from k8sfromscratch.roles.lib.files import files
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import build_http_check, get_patience, healthy, services
from k8sfromscratch.roles.lib.settings import add_user_flags, find_program, list_taints, uses_flannel
from k8sfromscratch.roles.pki import REMOTE, authority, certificate, kubeconfig
from k8sfromscratch.roles.runtime import uses_docker

POD_PIDS_MAX = 4096
"""Enough for large application servers, and far below the kernel's limit for the whole machine (32,768 or more)."""

STOP_S = 20
"""Time of the kubelet to end, in addition to that of the pods."""
CRITICAL_PART = 1 / 3
"""Part of the time for the pods that only critical ones have, as in upstream's example."""


@role(
    "Node",
    data_defaults=select_defaults(
        "backend",
        "balancer_flags",
        "cgroup_driver",
        "cluster_domain",
        "cni",
        "direct_routing",
        "dns_address",
        "flannel_flags",
        "kube_proxy_flags",
        "kubelet_flags",
        "monitoring",
        "node_taints",
        "nodes",
        "patience",
        "pod_cidr",
        "programs",
        "shares_disk",
        "shutdown_grace_s",
    ),
)
def node() -> None:
    """Runs the kubelet, kube-proxy and flanneld. Call it on all machines, after `runtime` and `control_plane`."""
    own_node = node_of(host)
    serving = certificate(f"kubelet-server-{own_node.name}", at="kubelet", owner="root")
    configs = {
        name: kubeconfig(certificate_name, user=user, at=f"/etc/kubernetes/{name}.kubeconfig")
        for name, certificate_name, user in (
            ("kubelet", f"kubelet-{own_node.name}", f"system:node:{own_node.name}"),
            ("kube-proxy", "kube-proxy", "system:kube-proxy"),
        )
    }
    kubelet_argv = _kubelet_flags(configs["kubelet"].path).argv()
    kubelet_files = [*serving, *_configure_upstream_kubelet(kubelet_argv)]
    files(name="Certificates and kubeconfigs", wanted=[*kubelet_files, *configs.values()])
    install_programs("kubelet", "kube-proxy")
    if uses_balancer():
        # Must be between operations of all hosts. Otherwise pyinfra may run operations for workers only before the
        # masters start their apiservers.
        _balancer()
    units = _build_units(kubelet_argv, kubelet_files, configs)
    services(name="kubelet, kube-proxy and flannel", units=_omit_flannel(units))
    healthy(
        name="kubelet, kube-proxy and flannel are healthy",
        units=_omit_flannel(
            {
                "kubelet.service": build_http_check("http://127.0.0.1:10248/healthz"),
                "flanneld.service": build_http_check("http://127.0.0.1:10247/healthz"),
                "kube-proxy.service": build_http_check("http://127.0.0.1:10256/livez"),
            }
        ),
        # flannel needs the control plane, and a worker may reach this point long before it is ready.
        timeout_s=180,
    )


def _configure_upstream_kubelet(argv: list[str]) -> list[File]:
    """Returns the KubeletConfiguration if the node runs upstream's kubelet."""
    if find_program("kubelet") is None:
        return []
    configuration = build_kubelet_configuration(add_user_flags("kubelet", argv))
    return [File(KUBELET_CONFIGURATION, json.dumps(configuration, indent=2) + "\n", has_secrets=False)]


def _runtime_flags() -> dict[str, Any]:
    """Docker has no CRI socket, but cri-dockerd has one."""
    return {"container_runtime_endpoint": DockerFlags().container_runtime_endpoint} if uses_docker() else {}


def _build_units(kubelet_argv: list[str], kubelet_files: list[File], configs: Mapping[str, File]) -> dict[str, str]:
    """`configs` has the kubeconfigs by component."""
    own_node, patience = node_of(host), get_patience()
    proxy = ProxyFlags(
        kubeconfig=configs["kube-proxy"].path,
        hostname_override=own_node.name,
        cluster_cidr=host.data.pod_cidr.split(","),
        **({"metrics_bind_address": "0.0.0.0:10249"} if is_monitored() else {}),
    )
    flannel = FlannelFlags(
        # The Node authorizer allows a kubelet to read only its own node. kube-proxy may read all nodes and change none.
        kubeconfig_file=configs["kube-proxy"].path,
        node_kubeconfig_file=configs["kubelet"].path,
        node_name=own_node.name,
        public_ip=own_node.find_ip(4),
        public_ipv6=own_node.find_ip(6),
        cluster_cidr=host.data.pod_cidr.split(","),
        backend=get_setting("backend"),
        direct_routing=bool(get_setting("direct_routing")),
        # Each check starts seven programs.
        **(
            {"iptables_resync": FlannelFlags.model_fields["iptables_resync"].default * patience} if patience > 1 else {}
        ),
        **_runtime_flags(),
    )
    return {
        "kubelet.service": component_unit(
            "kubelet",
            "kubelet",
            argv=kubelet_argv,
            reads=[authority(), *kubelet_files, configs["kubelet"]],
            description="Kubernetes node agent",
            stop_s=STOP_S + math.ceil(host.data.shutdown_grace_s),
        ),
        "kube-proxy.service": component_unit(
            "kube-proxy",
            "proxy",
            argv=proxy.argv(),
            reads=[authority(), configs["kube-proxy"]],
            description="Kubernetes service proxy",
        ),
        "flanneld.service": component_unit(
            "flanneld",
            "flannel",
            argv=flannel.argv(),
            reads=[authority(), configs["kube-proxy"], configs["kubelet"]],
            description="Overlay network of the pods",
        ),
    }


def _omit_flannel(units: dict[str, str]) -> dict[str, str]:
    """Returns the units without flanneld if the user installs the network plugin."""
    return {name: text for name, text in units.items() if name != "flanneld.service" or uses_flannel()}


def _kubelet_flags(kubeconfig_path: str) -> KubeletFlags:
    own_node = node_of(host)
    return KubeletFlags(
        kubeconfig=kubeconfig_path,
        hostname_override=own_node.name,
        node_ip=[*own_node.ips],
        # No pod can reach the node before its taints. The role `addons` changes them later.
        register_with_taints=[format_taint(taint) for taint in list_taints(host)],
        cluster_dns=[host.data.dns_address],
        cluster_domain=host.data.cluster_domain,
        tls_cert_file=f"{REMOTE}/kubelet.crt",
        tls_private_key_file=f"{REMOTE}/kubelet.key",
        client_ca_file=f"{REMOTE}/ca.crt",
        pod_manifest_path="/etc/kubernetes/manifests",
        authentication_token_webhook=True,
        pod_max_pids=POD_PIDS_MAX,
        cgroup_driver=get_setting("cgroup_driver"),
        seccomp_default=True,
        enable_system_log_query=True,
        # Only the client certificate: upstream has no controller that approves requests for serving certificates. The
        # role `renewal` renews the serving certificate.
        rotate_certificates=True,
        shutdown_grace_period=host.data.shutdown_grace_s,
        shutdown_grace_period_critical_pods=host.data.shutdown_grace_s * CRITICAL_PART,
        **_runtime_flags(),
        **_pressure_flags(),
    )


def _pressure_flags() -> dict[str, Any]:
    """Returns the flags for a machine that shares the host's disk. Evicting its pods would not help if others fill the
    disk.
    """
    if not getattr(host.data, "shares_disk", False):
        return {}
    return {"eviction_hard": "memory.available<100Mi", "image_gc_high_threshold": 100}


def _balancer() -> None:
    flags = BalancerFlags(
        port=BALANCER_PORT,
        backends=[f"{master.address}:{API_PORT}" for master in masters()],
        certificate_authority=f"{REMOTE}/ca.crt",
    )
    text = component_unit(
        "apiserver-balancer",
        "balancer",
        argv=flags.argv(),
        reads=[authority()],
        description="Load balancer for the Kubernetes API servers",
    )
    services(name="apiserver-balancer", units={"apiserver-balancer.service": text})
    healthy(
        name="An apiserver is reachable",
        units={"apiserver-balancer.service": build_http_check("http://127.0.0.1:10246/healthz")},
    )
