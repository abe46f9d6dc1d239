"""Options of an embedded kubelet, and how flags become options."""

import socket
from collections.abc import Mapping
from dataclasses import field
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.tls.contexts import TlsFiles
from k8sfromscratch.components.kubelet.config import KubeletFlags, parse_taint
from k8sfromscratch.components.kubelet.configuration_file import KIND
from k8sfromscratch.components.kubelet.decisions.thresholds import parse_minimums
from k8sfromscratch.components.kubelet.decisions.topology_options import parse_topology_options
from k8sfromscratch.components.kubelet.images.credential_plugins import read_providers
from k8sfromscratch.components.kubelet.images.decisions.credential_providers import Provider
from k8sfromscratch.components.kubelet.images.decisions.garbage import GarbageLimits
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.node.certificates import (
    RotatedCertificate,
    rotated_client,
    rotated_server,
    store,
)
from k8sfromscratch.components.kubelet.node.node_object import NodeSettings
from k8sfromscratch.components.kubelet.node_resources.settings import ManagerSettings
from k8sfromscratch.components.kubelet.pressure.decisions.shutdown import ShutdownPeriods
from k8sfromscratch.components.kubelet.pressure.eviction import EvictionSettings
from k8sfromscratch.components.kubelet.server.configz import kubelet_configuration
from k8sfromscratch.components.kubelet.server.node_logs import NodeLogs
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.containers.names import ClusterDns
from k8sfromscratch.core.node_resources.memory_policy import parse_reserved_memory

if TYPE_CHECKING:
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration

TRACING_TYPE = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "TracingConfiguration"}


@record
class KubeletOptions:
    """Options for `run_kubelet`. If `tls` is None, there is no HTTPS server."""

    node: NodeSettings
    root: Path
    dns: ClusterDns
    resolv_conf: Path = Path("/etc/resolv.conf")
    log_root: Path = Path("/var/log/pods")
    address: str = "127.0.0.1"
    tls: TlsFiles | None = None
    client_ca_file: str = ""
    webhook: bool = True
    tokens: bool = False
    register: bool = True
    log_size_max_bytes: int = 10 * 1024 * 1024
    log_files_max: int = 5
    allowed_sysctls: tuple[str, ...] = ()
    seccomp_default: bool = False
    pod_pids_max: int = 0
    local_volumes: Path | None = None
    sized_volumes: bool = False
    eviction: EvictionSettings = field(default_factory=EvictionSettings)
    image_limits: GarbageLimits = field(default_factory=GarbageLimits)
    shutdown: ShutdownPeriods = field(default_factory=ShutdownPeriods)
    uses_systemd: bool = False
    """Whether systemd creates the cgroups of pods."""
    image_endpoint: str = ""
    """CRI socket for the cleanup of images. If empty, the kubelet deletes no images."""
    manifests: Path | None = None
    credential_providers: tuple[Provider, ...] = ()
    credential_directory: Path = Path("/")
    rotated: tuple[RotatedCertificate, ...] = ()
    configuration: Mapping[str, Any] = field(default_factory=dict)
    """The response of /configz."""
    node_logs: NodeLogs = field(default_factory=NodeLogs)
    managers: ManagerSettings = field(default_factory=ManagerSettings)
    tracing: "TracingConfiguration | None" = None
    log_links: Path | None = None
    """The directory of the links to the logs of containers, or None for no links."""


def _find_node_ips(flags: KubeletFlags) -> tuple[str, ...]:
    """Returns the addresses of --node-ip. An unspecified address selects only the IP family. Raises OSError."""
    if flags.node_ip in ([], ["0.0.0.0"], ["::"]):
        return (machine.find_default_address(6 if flags.node_ip == ["::"] else 4),)
    return tuple(flags.node_ip)


def _read_tracing(file: Path) -> "TracingConfiguration":
    """Reads a TracingConfiguration, or the field `tracing` of a KubeletConfiguration. Raises ConfigurationError."""
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration  # loads pydantic

    try:
        document = decode_yaml(read_content(file))
        if isinstance(document, dict) and document.get("kind") == KIND:
            return TracingConfiguration.parse({**TRACING_TYPE, **document["tracing"]})
        return TracingConfiguration.parse(document)
    except ConfigurationError as error:
        raise ConfigurationError(f"the configuration of tracing in {file}: {error}") from error


def options_from(flags: KubeletFlags, now: datetime) -> KubeletOptions:
    """Builds the options from the flags.

    Raises OSError if a file or the machine's address cannot be read, PkiError if a certificate is not usable,
    InvalidProviderConfig, and ConfigurationError.
    """
    tracing = _read_tracing(Path(flags.tracing_config_file)) if flags.tracing_config_file else None
    host_name = socket.gethostname().lower()
    root = Path(flags.root_dir)
    root.mkdir(parents=True, exist_ok=True, mode=0o750)
    settings = NodeSettings(
        name=flags.hostname_override.lower() or host_name,
        ips=_find_node_ips(flags),
        host_name=flags.hostname_override.lower() or host_name,
        port=flags.port,
        max_pods=flags.max_pods,
        labels=flags.node_labels,
        taints=[parse_taint(text) for text in flags.register_with_taints],
        minimums=parse_minimums(flags.eviction_hard),
        reserved=flags.count_reserved(),
    )
    tls = TlsFiles(flags.tls_cert_file, flags.tls_private_key_file)
    rotated = [rotated_client(Path(flags.cert_dir), settings.name)] if flags.rotate_certificates else []
    if flags.rotate_server_certificates:
        rotated.append(rotated_server(Path(flags.cert_dir), settings.name, settings.host_name, settings.ips))
        tls = store(rotated[-1].path, tls, now)
    return KubeletOptions(
        node=settings,
        root=root,
        dns=ClusterDns(tuple(flags.cluster_dns), flags.cluster_domain, machine.read_resolver(Path(flags.resolv_conf))),
        resolv_conf=Path(flags.resolv_conf),
        log_links=Path("/var/log/containers"),
        address=flags.address,
        tls=tls,
        client_ca_file=flags.client_ca_file,
        webhook=flags.authorization_mode == "Webhook",
        tokens=flags.authentication_token_webhook,
        register=flags.register_node,
        log_size_max_bytes=parse_bytes(flags.container_log_max_size),
        log_files_max=flags.container_log_max_files,
        allowed_sysctls=tuple(flags.allowed_unsafe_sysctls),
        seccomp_default=flags.seccomp_default,
        pod_pids_max=max(flags.pod_max_pids, 0),
        local_volumes=Path(flags.local_volumes_dir) if flags.local_volumes_dir else None,
        sized_volumes=flags.sized_volumes,
        eviction=EvictionSettings(
            flags.thresholds(), flags.eviction_pressure_transition_period, flags.eviction_max_pod_grace_period
        ),
        shutdown=ShutdownPeriods(flags.shutdown_grace_period, flags.shutdown_grace_period_critical_pods),
        image_limits=GarbageLimits(
            flags.image_gc_high_threshold, flags.image_gc_low_threshold, flags.minimum_image_ttl_duration
        ),
        uses_systemd=flags.cgroup_driver == "systemd",
        image_endpoint=flags.image_service_endpoint or flags.container_runtime_endpoint,
        manifests=Path(flags.pod_manifest_path) if flags.pod_manifest_path else None,
        credential_providers=tuple(
            read_providers(Path(flags.image_credential_provider_config), Path(flags.image_credential_provider_bin_dir))
            if flags.image_credential_provider_config
            else ()
        ),
        credential_directory=Path(flags.image_credential_provider_bin_dir),
        rotated=tuple(rotated),
        configuration=kubelet_configuration(flags, tracing),
        tracing=tracing,
        node_logs=NodeLogs(is_served=flags.enable_system_log_handler, has_queries=flags.enable_system_log_query),
        managers=ManagerSettings(
            is_cpu_static=flags.cpu_manager_policy == "static",
            cpu_options=flags.cpu_manager_policy_options,
            reserved_cpus=flags.reserved_cpus,
            reconcile_s=flags.cpu_manager_reconcile_period,
            is_memory_static=flags.memory_manager_policy == "Static",
            reserved_memory=parse_reserved_memory(flags.reserved_memory),
            topology_policy=flags.topology_manager_policy,
            topology_scope=flags.topology_manager_scope,
            topology_options=parse_topology_options(flags.topology_manager_policy_options),
        ),
    )
