"""Builds the objects of metrics.k8s.io: NodeMetrics and PodMetrics. Both versions, v1beta1 and v1, have equal fields."""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import format_quantity
from k8sfromscratch.api.times import format_time

if TYPE_CHECKING:
    from k8sfromscratch.core.telemetry.metrics.usage import Usage

GROUP = "metrics.k8s.io"
VERSIONS = ("v1", "v1beta1")
RESOURCES = [
    {"name": "nodes", "singularName": "", "namespaced": False, "kind": "NodeMetrics", "verbs": ["get", "list"]},
    {"name": "pods", "singularName": "", "namespaced": True, "kind": "PodMetrics", "verbs": ["get", "list"]},
]


def build_node_metrics(node: Object, usage: "Usage", version: str) -> Object:
    return _build("NodeMetrics", node, [usage], version, usage=_format(usage))


def build_pod_metrics(pod: Object, containers: "Mapping[str, Usage]", version: str) -> Object:
    """Returns the PodMetrics object with the usage of each container. `containers` must not be empty."""
    listed = [{"name": name, "usage": _format(usage)} for name, usage in sorted(containers.items())]
    return _build("PodMetrics", pod, list(containers.values()), version, containers=listed)


def build_list(kind: str, items: Sequence[Object], version: str) -> Object:
    """Returns a list object for the API metrics.k8s.io, for example a PodMetricsList for the kind PodMetrics."""
    return {"kind": f"{kind}List", "apiVersion": f"{GROUP}/{version}", "metadata": {}, "items": list(items)}


def build_resource_list(version: str) -> Object:
    return {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": f"{GROUP}/{version}",
        "resources": RESOURCES,
    }


def _build(kind: str, of: Object, usages: "Sequence[Usage]", version: str, **fields: object) -> Object:
    """Returns the metrics object for the pod or node `of`. The oldest measurement in `usages` defines its time."""
    oldest = min(usages, key=lambda usage: usage.at)
    moment = format_time(oldest.at)
    metadata = {key: of["metadata"][key] for key in ("name", "namespace", "labels") if of["metadata"].get(key)}
    return {
        "kind": kind,
        "apiVersion": f"{GROUP}/{version}",
        "metadata": {**metadata, "creationTimestamp": moment},
        "timestamp": moment,
        "window": f"{oldest.window_s:.3f}".rstrip("0").rstrip(".") + "s",
        **fields,
    }


def _format(usage: "Usage") -> Object:
    return {
        "cpu": format_quantity(Decimal(usage.cpu_n).scaleb(-9)),
        "memory": format_quantity(usage.memory_bytes, "BinarySI"),
    }
