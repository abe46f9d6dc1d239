"""Converts the flags to upstream's KubeletConfiguration (kubelet.config.k8s.io/v1beta1), for `/configz`."""

from dataclasses import asdict
from typing import TYPE_CHECKING

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import format_quantity
from k8sfromscratch.api.times import format_duration
from k8sfromscratch.components.kubelet.config import KubeletFlags, parse_taint
from k8sfromscratch.components.kubelet.configuration_file import API_VERSION, FIELDS, KIND
from k8sfromscratch.core.node_resources.memory_policy import parse_reserved_memory

if TYPE_CHECKING:
    from k8sfromscratch.core.telemetry.tracing.configuration import TracingConfiguration

_DURATIONS = (
    "cpu_manager_reconcile_period",
    "eviction_pressure_transition_period",
    "minimum_image_ttl_duration",
    "shutdown_grace_period",
    "shutdown_grace_period_critical_pods",
)


def kubelet_configuration(flags: KubeletFlags, tracing: "TracingConfiguration | None" = None) -> Object:
    values = {
        **asdict(flags),
        **{flag: format_duration(getattr(flags, flag)) for flag in _DURATIONS},
        "eviction_hard": _split_thresholds(flags.eviction_hard),
        "eviction_soft": _split_thresholds(flags.eviction_soft),
        "register_with_taints": [parse_taint(text) for text in flags.register_with_taints],
        "reserved_memory": [
            {"numaNode": node, "limits": {type: format_quantity(size, "BinarySI") for type, size in types.items()}}
            for node, types in parse_reserved_memory(flags.reserved_memory).items()
        ],
    }
    configuration: Object = {"kind": KIND, "apiVersion": API_VERSION}
    for flag, field in FIELDS.items():
        *sections, name = field.split(".")
        place = configuration
        for section in sections:
            place = place.setdefault(section, {})
        place[name] = values[flag]
    if tracing is not None:
        configuration["tracing"] = tracing.model_dump(by_alias=True, include={"endpoint", "sampling_rate_per_million"})
    return configuration


def _split_thresholds(text: str) -> dict[str, str]:
    return dict(part.strip().split("<", 1) for part in text.split(",") if part.strip())
