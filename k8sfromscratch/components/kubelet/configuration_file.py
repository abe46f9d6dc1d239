"""Reads the kubelet's flags from the command line and from the file of --config, a KubeletConfiguration.

    --max-pods=50    has precedence
    maxPods: 50      applies if the flag is not set

kubeadm writes all fields, most of them with zero values, which stand for the default. A field that this kubelet does not
support is therefore accepted if it is zero or describes what the kubelet does. Any other value is rejected, and so are
unknown fields and values of another type.

Source: the API kubelet.config.k8s.io/v1beta1.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from k8sfromscratch.component_base.configuration_file import decode_yaml, read_content
from k8sfromscratch.component_base.flags import FlagError
from k8sfromscratch.components.kubelet.config import KubeletFlags
from k8sfromscratch.core.configuration import ConfigurationError

API_VERSION, KIND = "kubelet.config.k8s.io/v1beta1", "KubeletConfiguration"

FIELDS = {
    "address": "address",
    "allowed_unsafe_sysctls": "allowedUnsafeSysctls",
    "anonymous_auth": "authentication.anonymous.enabled",
    "authentication_token_webhook": "authentication.webhook.enabled",
    "authorization_mode": "authorization.mode",
    "cgroup_driver": "cgroupDriver",
    "client_ca_file": "authentication.x509.clientCAFile",
    "cluster_dns": "clusterDNS",
    "cluster_domain": "clusterDomain",
    "container_log_max_files": "containerLogMaxFiles",
    "container_log_max_size": "containerLogMaxSize",
    "container_runtime_endpoint": "containerRuntimeEndpoint",
    "cpu_manager_policy": "cpuManagerPolicy",
    "cpu_manager_policy_options": "cpuManagerPolicyOptions",
    "cpu_manager_reconcile_period": "cpuManagerReconcilePeriod",
    "enable_system_log_handler": "enableSystemLogHandler",
    "enable_system_log_query": "enableSystemLogQuery",
    "eviction_hard": "evictionHard",
    "eviction_max_pod_grace_period": "evictionMaxPodGracePeriod",
    "eviction_minimum_reclaim": "evictionMinimumReclaim",
    "eviction_pressure_transition_period": "evictionPressureTransitionPeriod",
    "eviction_soft": "evictionSoft",
    "eviction_soft_grace_period": "evictionSoftGracePeriod",
    "healthz_bind_address": "healthzBindAddress",
    "healthz_port": "healthzPort",
    "image_gc_high_threshold": "imageGCHighThresholdPercent",
    "image_gc_low_threshold": "imageGCLowThresholdPercent",
    "image_service_endpoint": "imageServiceEndpoint",
    "kube_reserved": "kubeReserved",
    "max_pods": "maxPods",
    "memory_manager_policy": "memoryManagerPolicy",
    "minimum_image_ttl_duration": "imageMinimumGCAge",
    "pod_manifest_path": "staticPodPath",
    "pod_max_pids": "podPidsLimit",
    "port": "port",
    "read_only_port": "readOnlyPort",
    "register_node": "registerNode",
    "register_with_taints": "registerWithTaints",
    "reserved_cpus": "reservedSystemCPUs",
    "reserved_memory": "reservedMemory",
    "resolv_conf": "resolvConf",
    "rotate_certificates": "rotateCertificates",
    "rotate_server_certificates": "serverTLSBootstrap",
    "seccomp_default": "seccompDefault",
    "shutdown_grace_period": "shutdownGracePeriod",
    "shutdown_grace_period_critical_pods": "shutdownGracePeriodCriticalPods",
    "system_reserved": "systemReserved",
    "tls_cert_file": "tlsCertFile",
    "tls_private_key_file": "tlsPrivateKeyFile",
    "topology_manager_policy": "topologyManagerPolicy",
    "topology_manager_policy_options": "topologyManagerPolicyOptions",
    "topology_manager_scope": "topologyManagerScope",
}
"""Flag → field of the configuration. A dot separates the names of nested fields."""
PATHS = frozenset({"client_ca_file", "pod_manifest_path", "resolv_conf", "tls_cert_file", "tls_private_key_file"})
"""Flags whose values in the file are relative to its folder."""
THRESHOLDS = frozenset({"eviction_hard", "eviction_soft"})
ZERO_IS_DEFAULT = frozenset({"port", "max_pods"})
SECTIONS = ("authentication", "authorization")

BEHAVIOR: Mapping[str, Any] = {
    "authentication.webhook.cacheTTL": "2m0s",
    "authorization.webhook.cacheAuthorizedTTL": "5m0s",
    "authorization.webhook.cacheUnauthorizedTTL": "30s",
    "cgroupsPerQOS": True,
    "cpuCFSQuota": True,
    "enableControllerAttachDetach": True,
    "enableDebuggingHandlers": True,
    "enableServer": True,
    "enforceNodeAllocatable": ["pods"],
    "failSwapOn": False,
    "localStorageCapacityIsolation": True,
}
"""Values of other fields that describe what this kubelet does. In these fields, `false` and `[]` do not stand for the
default: they turn a feature off.
"""


class KubeletCommandLine(KubeletFlags):
    """kubelet runs the pods of its node with a container runtime that supports CRI v1."""

    @classmethod
    def parse(cls, argv: Sequence[str]) -> Self:
        """Parses a command line. The fields in the file of --config are defaults of the flags. `--help` raises
        SystemExit(0). Raises FlagError.
        """
        given = cls.read(argv)
        if "config" not in given:
            return cls.from_texts(given)
        file = Path(given["config"][-1])
        try:
            document = decode_yaml(read_content(file))
        except ConfigurationError as error:
            raise FlagError(f"--config={file}: {error}") from error
        return cls.from_texts({**read_configuration(document, file), **given})


def read_configuration(document: object, file: Path) -> dict[str, list[str]]:
    """Converts a KubeletConfiguration to the texts of flags. `file` is its path. Raises FlagError."""
    from k8sfromscratch.api.enablement import check_feature_gates
    from k8sfromscratch.components.kubelet.decisions.kubelet_configuration import KubeletConfiguration  # loads pydantic

    if not isinstance(document, dict) or (document.get("apiVersion"), document.get("kind")) != (API_VERSION, KIND):
        raise FlagError(f"--config={file} contains no {KIND} of {API_VERSION}")
    try:
        KubeletConfiguration.parse(document)
    except ConfigurationError as error:
        raise FlagError(f"--config={file}: {error}") from error
    flags = {field: flag for flag, field in FIELDS.items()}
    texts: dict[str, list[str]] = {}
    for field, value in _flatten(document):
        flag = flags.get(field)
        if field == "tracing":
            if value:
                texts["tracing_config_file"] = [str(file)]
        elif field == "featureGates":
            try:
                check_feature_gates(value or {})
            except ValueError as error:
                raise FlagError(f"--config={file}: {field}: {error}") from error
        elif flag is None:
            is_unset = value in (None, "0s", "0") if field in BEHAVIOR else _is_zero(value)
            if not is_unset and BEHAVIOR.get(field) != value:
                raise FlagError(f"--config={file}: {field} with this value is not supported")
        elif value not in (None, "", "0s") and not (value == 0 and flag in ZERO_IS_DEFAULT):
            texts[flag] = [str(file.parent / value) if flag in PATHS else _format_value(flag, value)]
    return texts


def _flatten(document: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yields the fields. Those of SECTIONS have names with dots."""
    for name, value in document.items():
        if isinstance(value, dict) and (prefix or name in SECTIONS):
            yield from _flatten(value, f"{prefix}{name}.")
        elif prefix or name not in ("apiVersion", "kind"):
            yield f"{prefix}{name}", value


def _is_zero(value: Any) -> bool:
    """Returns whether a field has the zero value of its type, or contains only such fields."""
    if isinstance(value, dict):
        return all(_is_zero(each) for each in value.values())
    return not value or value in ("0s", "0")


def _format_value(flag: str, value: Any) -> str:
    if isinstance(value, dict):
        separator = "<" if flag in THRESHOLDS else "="
        return ",".join(f"{key}{separator}{each}" for key, each in value.items())
    if isinstance(value, list):
        format_item = LISTS.get(flag, str)
        return ",".join(map(format_item, value))
    return str(value).lower() if isinstance(value, bool) else str(value)


def _format_taint(taint: Mapping[str, str]) -> str:
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint.get('key', '')}{value}:{taint.get('effect', '')}"


def _format_reserved_memory(reserved: Mapping[str, Any]) -> str:
    limits = ",".join(f"{kind}={size}" for kind, size in (reserved.get("limits") or {}).items())
    return f"{reserved.get('numaNode', 0)}:{limits}"


LISTS: Mapping[str, Callable[[Any], str]] = {
    "register_with_taints": _format_taint,
    "reserved_memory": _format_reserved_memory,
}
"""Flags whose values are lists of objects in the file."""
