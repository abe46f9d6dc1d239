"""Command line flags of the kubelet. Names and meanings are upstream's. Unsupported flags are rejected."""

from ipaddress import ip_address
from typing import Literal

from k8sfromscratch.component_base.flags import Duration, Flags, UnixEndpoint, flag
from k8sfromscratch.components.kubelet.decisions.cpu_options import parse_cpu_options
from k8sfromscratch.components.kubelet.decisions.thresholds import DEFAULT_HARD, Threshold, build_thresholds
from k8sfromscratch.components.kubelet.decisions.topology_options import parse_topology_options
from k8sfromscratch.core.containers.cgroup_tree import parse_reserved
from k8sfromscratch.core.containers.sysctls import check_pattern
from k8sfromscratch.core.node_resources.cpu_lists import parse_cpu_list
from k8sfromscratch.core.node_resources.memory_policy import parse_reserved_memory

_TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


def _only_false(value: bool) -> bool:
    if value:
        raise ValueError("only false is supported")
    return value


def _check_node_ips(values: list[str]) -> list[str]:
    addresses = [ip_address(value) for value in values]
    if len({address.version for address in addresses}) < len(addresses):
        raise ValueError("must contain either a single IP or a dual-stack pair of IPs")
    if len(addresses) > 1 and any(address.is_unspecified for address in addresses):
        raise ValueError("dual-stack --node-ip cannot include '0.0.0.0' or '::'")
    return [str(address) for address in addresses]


def _check_sysctls(value: list[str]) -> list[str]:
    return [check_pattern(pattern) for pattern in value]


def _check_taints(value: list[str]) -> None:
    for text in value:
        parse_taint(text)


class KubeletFlags(Flags):
    """kubelet runs the pods of its node with a container runtime that supports CRI v1."""

    kubeconfig: str = flag(
        description="kubeconfig file with the apiserver's address and the node's credentials (user system:node:NAME)"
    )
    config: str = flag("", description="KubeletConfiguration; flags have precedence over its fields")
    hostname_override: str = flag("", description="name of the node; by default the host name in lower case")
    node_ip: list[str] = flag(
        [],
        convert=_check_node_ips,
        description=(
            "address of the node, or one of each IP family, the preferred one first; by default the address of the"
            " default route, with `::` its IPv6 address"
        ),
    )
    container_runtime_endpoint: UnixEndpoint = flag(
        "unix:///run/containerd/containerd.sock", min_length=1, description="the runtime's CRI socket"
    )
    root_dir: str = flag("/var/lib/kubelet", description="directory for volumes and other files of pods")
    local_volumes_dir: str = flag(
        "", description="directory with the volumes of the class local-path, which the kubelet mounts and extends"
    )
    sized_volumes: bool = flag(
        False, description="give each new volume in --local-volumes-dir a file system of its claim's size"
    )
    cluster_dns: list[str] = flag([], description="name servers for pods with dnsPolicy ClusterFirst")
    cluster_domain: str = flag("cluster.local", description="the cluster's DNS domain")
    resolv_conf: str = flag(
        "/etc/resolv.conf",
        description="resolver configuration for pods with dnsPolicy Default, and for the search list of all pods",
    )
    pod_manifest_path: str = flag(
        "", description="directory or file with the manifests of static pods, which run without an apiserver"
    )
    image_credential_provider_config: str = flag(
        "", description="configuration of programs that return credentials for images (CredentialProviderConfig)"
    )
    image_credential_provider_bin_dir: str = flag("", description="directory of these programs")
    register_node: bool = flag(True, description="create the Node object if it does not exist")
    node_labels: dict[str, str] = flag({}, description="labels of the node when it is registered")
    register_with_taints: list[str] = flag(
        [], check=_check_taints, description="taints of the node when it is registered, as key=value:effect"
    )
    max_pods: int = flag(110, ge=1, description="largest number of pods on the node")
    kube_reserved: dict[str, str] = flag(
        {},
        check=parse_reserved,
        description="resources for the kubelet and the runtime, which pods cannot use: cpu=100m,memory=256Mi,…",
    )
    system_reserved: dict[str, str] = flag(
        {}, check=parse_reserved, description="resources for all other services of the machine, which pods cannot use"
    )
    reserved_cpus: str = flag(
        "",
        check=parse_cpu_list,
        description=(
            "processors for the system, such as 0-1,8; replaces the cpu of --kube-reserved and --system-reserved"
        ),
    )
    cpu_manager_policy: Literal["none", "static"] = flag(
        "none",
        description="static gives whole processors exclusively to containers of Guaranteed pods that request them",
    )
    cpu_manager_policy_options: dict[str, str] = flag(
        {}, check=parse_cpu_options, description="options of the policy static, such as full-pcpus-only=true"
    )
    cpu_manager_reconcile_period: Duration = flag(
        10.0, gt=0, description="longest time between two checks of the processors of running containers"
    )
    memory_manager_policy: Literal["None", "Static"] = flag(
        "None", description="Static gives containers of Guaranteed pods memory of as few NUMA nodes as possible"
    )
    reserved_memory: list[str] = flag(
        [],
        check=parse_reserved_memory,
        description=(
            "memory of each NUMA node for the system, as 0:memory=1Gi; together, it must be equal to --kube-reserved,"
            " --system-reserved and the threshold memory.available of --eviction-hard"
        ),
    )
    topology_manager_policy: Literal["none", "best-effort", "restricted", "single-numa-node"] = flag(
        "none", description="selects common NUMA nodes for the exclusive processors, memory and devices of a container"
    )
    topology_manager_policy_options: dict[str, str] = flag(
        {},
        check=parse_topology_options,
        description="options of this policy: prefer-closest-numa-nodes=true, max-allowable-numa-nodes=16",
    )
    topology_manager_scope: Literal["container", "pod"] = flag(
        "container", description="whether the NUMA nodes are common to one container or to all containers of a pod"
    )
    eviction_hard: str = flag(
        DEFAULT_HARD, description="limits below which the kubelet evicts pods at once, as signal<amount,…"
    )
    eviction_soft: str = flag(
        "", description="limits below which the kubelet evicts pods after a grace period, as signal<amount,…"
    )
    eviction_soft_grace_period: dict[str, str] = flag(
        {}, description="grace period of each signal in --eviction-soft, as signal=1m30s,…"
    )
    eviction_minimum_reclaim: dict[str, str] = flag(
        {}, description="amounts that must be available in addition after an eviction, as signal=amount,…"
    )
    eviction_max_pod_grace_period: int = flag(
        0,
        ge=0,
        description="longest grace period in seconds of pods that --eviction-soft evicts; 0 for that of the pod",
    )
    eviction_pressure_transition_period: Duration = flag(
        300.0, ge=0, description="time for which a condition such as MemoryPressure stays after its cause has ended"
    )
    shutdown_grace_period: Duration = flag(
        0.0, ge=0, description="time in which all pods end before the machine stops; 0 to let them run until the end"
    )
    shutdown_grace_period_critical_pods: Duration = flag(
        0.0, ge=0, description="part of --shutdown-grace-period at its end that only critical pods have"
    )
    image_service_endpoint: UnixEndpoint = flag(
        "", description="CRI socket for the cleanup of images; by default that of the runtime"
    )
    image_gc_high_threshold: int = flag(
        85, ge=0, le=100, description="used percentage of the disk from which unused images are deleted; 100 for never"
    )
    image_gc_low_threshold: int = flag(
        80, ge=0, le=100, description="used percentage of the disk that the cleanup of images tries to reach"
    )
    minimum_image_ttl_duration: Duration = flag(
        120.0, ge=0, description="time for which the kubelet keeps a new image, even if it is unused"
    )
    allowed_unsafe_sysctls: list[str] = flag(
        [],
        convert=_check_sysctls,
        description=(
            "sysctls that pods may set in addition to the safe ones, of the network and IPC namespaces; a pattern ends"
            " with *"
        ),
    )
    pod_max_pids: int = flag(-1, ge=-1, description="largest number of processes in a pod; -1 or 0 for no limit")
    seccomp_default: bool = flag(False, description="use the runtime's seccomp profile for containers that set none")
    cgroup_driver: Literal["cgroupfs", "systemd"] = flag(
        "cgroupfs",
        description="program that creates cgroups, the same as for the runtime: the kubelet itself, or systemd",
    )
    address: str = flag("0.0.0.0", description="address of the HTTPS server")
    port: int = flag(10250, ge=0, le=65535, description="port of the HTTPS server")
    read_only_port: int = flag(
        0, ge=0, le=0, description="only 0 is supported: there is no server without authentication"
    )
    healthz_bind_address: str = flag("127.0.0.1", description="address of /healthz without TLS")
    healthz_port: int = flag(10248, ge=0, le=65535, description="port of /healthz without TLS; 0 turns it off")
    tls_cert_file: str = flag(description="the server's certificate")
    tls_private_key_file: str = flag(description="the server's private key")
    cert_dir: str = flag("/var/lib/kubelet/pki", description="directory for renewed certificates")
    rotate_certificates: bool = flag(
        False, description="renew the kubeconfig's client certificate through the API before it expires"
    )
    rotate_server_certificates: bool = flag(
        False,
        description=(
            "renew the server's certificate through the API before it expires; an administrator must approve each"
            " request"
        ),
    )
    client_ca_file: str = flag(description="CA of client certificates")
    anonymous_auth: bool = flag(
        False, convert=_only_false, description="accept requests without credentials; only false is supported"
    )
    authentication_token_webhook: bool = flag(False, description="let the apiserver check bearer tokens (TokenReview)")
    authorization_mode: Literal["AlwaysAllow", "Webhook"] = flag(
        "Webhook", description="Webhook asks the apiserver (SubjectAccessReview)"
    )
    enable_system_log_handler: bool = flag(True, description="serve the files below /var/log at /logs/")
    enable_system_log_query: bool = flag(
        False, description="answer queries at /logs/ with the journals of services (NodeLogQuery)"
    )
    tracing_config_file: str = flag(
        "", description="TracingConfiguration: the OpenTelemetry collector that receives the steps of pods and requests"
    )
    container_log_max_size: str = flag("10Mi", description="size from which a container's log is rotated")
    container_log_max_files: int = flag(5, ge=2, description="number of log files that are kept for each container")

    def check(self) -> None:
        self.thresholds()
        if self.cpu_manager_policy == "none" and self.cpu_manager_policy_options:
            raise ValueError("--cpu-manager-policy-options has an effect only with --cpu-manager-policy=static")
        if self.image_gc_low_threshold > self.image_gc_high_threshold:
            raise ValueError("--image-gc-low-threshold must not be larger than --image-gc-high-threshold")
        if self.shutdown_grace_period_critical_pods > self.shutdown_grace_period:
            raise ValueError("--shutdown-grace-period-critical-pods must not be longer than --shutdown-grace-period")

    def count_reserved(self) -> dict[str, int]:
        """Returns the resources that pods cannot use: cpu in thousandths, sizes in bytes. Raises ValueError."""
        reserved, cpus = parse_reserved(self.kube_reserved, self.system_reserved), parse_cpu_list(self.reserved_cpus)
        return {**reserved, "cpu": len(cpus) * 1000} if cpus else reserved

    def thresholds(self) -> tuple[Threshold, ...]:
        return build_thresholds(
            self.eviction_hard, self.eviction_soft, self.eviction_soft_grace_period, self.eviction_minimum_reclaim
        )


def parse_taint(text: str) -> dict[str, str]:
    """Parses `key=value:effect` or `key:effect`. Raises ValueError."""
    pair, colon, effect = text.rpartition(":")
    if not colon or effect not in _TAINT_EFFECTS or not pair:
        raise ValueError(f"taint {text!r}: expected key=value:effect with effect one of {', '.join(_TAINT_EFFECTS)}")
    key, _, value = pair.partition("=")
    return {"key": key, "value": value, "effect": effect} if value else {"key": key, "effect": effect}
