"""Builds the Node object of this kubelet and its status from the properties of the machine."""

from collections.abc import Mapping, Sequence
from dataclasses import field
from datetime import datetime

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.conditions import conditions_by_type
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.resources import is_extended
from k8sfromscratch.api.quantity import format_milli, format_quantity
from k8sfromscratch.api.times import format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.thresholds import Amount
from k8sfromscratch.components.kubelet.node.machine import Capacity, Identity
from k8sfromscratch.core.containers.device_allocations import DeviceCount
from k8sfromscratch.core.containers.huge_pages import name_resource
from k8sfromscratch.core.containers.runtime_features import describe_features
from k8sfromscratch.node_interfaces.cri.interface import Image, RuntimeReadiness, RuntimeVersion

IMAGES_MAX = 50
"""Maximum number of reported images, so that the object stays small. Upstream uses the same value."""
IMAGE_NAMES_MAX = 5
"""For one image, which pods can pull under any number of names. Upstream uses the same value."""
IMAGE_NAME_CHARACTERS_MAX = 1024
"""More than the longest host name, repository and digest together."""
IMAGE_BYTES_MAX = 1 << 44
"""Runtimes add the sizes that a manifest claims. The apiserver would reject the whole status for one above 2**63."""

_PRESSURE_TEXTS = {
    "MemoryPressure": (
        "KubeletHasSufficientMemory",
        "kubelet has sufficient memory available",
        "KubeletHasInsufficientMemory",
        "kubelet has insufficient memory available",
    ),
    "DiskPressure": (
        "KubeletHasNoDiskPressure",
        "kubelet has no disk pressure",
        "KubeletHasDiskPressure",
        "kubelet has disk pressure",
    ),
    "PIDPressure": (
        "KubeletHasSufficientPID",
        "kubelet has sufficient PID available",
        "KubeletHasInsufficientPID",
        "kubelet has insufficient PID available",
    ),
}


@record
class NodeSettings:
    """Settings from the flags. `taints` and `labels` apply only when the node is registered.

    Pods cannot use `minimums`, the hard eviction thresholds by signal, and `reserved`, the amounts for the system by
    resource (`core.containers.cgroup_tree.parse_reserved`).
    """

    name: str
    ips: tuple[str, ...]
    host_name: str
    port: int = 10250
    max_pods: int = 110
    labels: Mapping[str, str] = field(default_factory=dict)
    taints: Sequence[Object] = ()
    minimums: Mapping[str, Amount] = field(default_factory=dict)
    reserved: Mapping[str, int] = field(default_factory=dict)

    def find_kept_memory(self, capacity_bytes: int) -> int:
        """Returns the bytes that pods cannot use, without huge pages."""
        return self.reserved.get("memory", 0) + self.minimums.get("memory.available", Amount()).of(capacity_bytes)


@record
class NodeFindings:
    """The observed state of the machine and the runtime. `runtime_error` is set if the runtime does not respond.

    `pressure` contains the conditions that are true, such as MemoryPressure. `is_stopping` is true before the machine
    stops. `devices` are the numbers of devices of device plugins by resource.
    """

    identity: Identity
    capacity: Capacity
    runtime: RuntimeVersion | None
    readiness: RuntimeReadiness | None
    runtime_error: str = ""
    images: Sequence[Image] = ()
    pressure: Sequence[str] = ()
    is_stopping: bool = False
    devices: Mapping[str, DeviceCount] = field(default_factory=dict)


def default_labels(settings: NodeSettings, identity: Identity) -> dict[str, str]:
    labels = {
        "kubernetes.io/hostname": settings.host_name,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": identity.architecture,
    }
    return labels | {"beta.kubernetes.io/os": "linux", "beta.kubernetes.io/arch": identity.architecture}


def build_node(settings: NodeSettings, found: NodeFindings, now: datetime) -> Object:
    """Builds the object for the registration of the node."""
    node: Object = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": settings.name, "labels": {**default_labels(settings, found.identity), **settings.labels}},
        "spec": {},
        "status": build_node_status(settings, found, None, now),
    }
    if settings.taints:
        node["spec"]["taints"] = list(settings.taints)
    return node


def build_node_status(settings: NodeSettings, found: NodeFindings, old: Object | None, now: datetime) -> Object:
    """Builds the status. `old` is the status in the API, from which conditions keep their transition time."""
    capacity, allocatable = _build_resources(settings, found, old)
    return {
        "capacity": capacity,
        "allocatable": allocatable,
        "conditions": _build_conditions(found, old, now),
        "addresses": (
            [{"type": "InternalIP", "address": ip} for ip in settings.ips]
            + [{"type": "Hostname", "address": settings.host_name}]
        ),
        "daemonEndpoints": {"kubeletEndpoint": {"Port": settings.port}},
        "nodeInfo": _build_node_info(found),
        "images": _list_images(found.images),
        **({} if found.readiness is None else describe_features(found.readiness.features)),
    }


def _build_resources(settings: NodeSettings, found: NodeFindings, old: Object | None) -> tuple[Object, Object]:
    """Returns capacity and allocatable. Allocatable excludes the eviction thresholds and what is reserved.

    An administrator can add extended resources (`example.com/gpu`) to the node's capacity. They are kept, and are
    completely allocatable. Device plugins report theirs to the kubelet.
    """
    capacity = found.capacity
    extended = {name: amount for name, amount in ((old or {}).get("capacity") or {}).items() if is_extended(name)}
    reserved = settings.reserved
    memory_kept = settings.find_kept_memory(capacity.memory_bytes) + sum(capacity.huge_pages.values())
    disk_kept = reserved.get("ephemeral-storage", 0) + settings.minimums.get("nodefs.available", Amount()).of(
        capacity.filesystem_bytes
    )
    total = {
        "cpu": str(capacity.cpus),
        "memory": f"{capacity.memory_bytes // 1024}Ki",
        "ephemeral-storage": f"{capacity.filesystem_bytes // 1024}Ki",
        "pods": str(settings.max_pods),
        **{name_resource(size): format_quantity(total, "BinarySI") for size, total in capacity.huge_pages.items()},
        **extended,
        **{name: str(count.capacity) for name, count in found.devices.items()},
    }
    usable = {
        "cpu": format_milli(max(capacity.cpus * 1000 - reserved.get("cpu", 0), 0)),
        "memory": f"{max(capacity.memory_bytes - memory_kept, 0) // 1024}Ki",
        "ephemeral-storage": str(max(capacity.filesystem_bytes - disk_kept, 0)),
        **{name: str(count.allocatable) for name, count in found.devices.items()},
    }
    return total, total | usable


def _build_node_info(found: NodeFindings) -> Object:
    identity = found.identity
    return {
        "machineID": identity.machine_id,
        "systemUUID": identity.system_uuid,
        "bootID": identity.boot_id,
        "kernelVersion": identity.kernel_version,
        "osImage": identity.os_image,
        "containerRuntimeVersion": str(found.runtime or "unknown://"),
        "kubeletVersion": KUBERNETES_VERSION,
        "kubeProxyVersion": "",
        "operatingSystem": "linux",
        "architecture": identity.architecture,
    }


def _list_images(images: Sequence[Image]) -> list[Object]:
    largest = sorted(images, key=lambda image: (-image.size_bytes, image.id))[:IMAGES_MAX]
    return [
        {"names": names, "sizeBytes": min(image.size_bytes, IMAGE_BYTES_MAX)}
        for image in largest
        if (names := _select_names(image))
    ]


def _select_names(image: Image) -> list[str]:
    return [name for name in (*image.digests, *image.tags) if len(name) <= IMAGE_NAME_CHARACTERS_MAX][:IMAGE_NAMES_MAX]


def _build_conditions(found: NodeFindings, old: Object | None, now: datetime) -> list[Object]:
    wanted = []
    for kind, (good_reason, good_text, bad_reason, bad_text) in _PRESSURE_TEXTS.items():
        has_pressure = kind in found.pressure
        wanted.append((kind, "True", bad_reason, bad_text) if has_pressure else (kind, "False", good_reason, good_text))
    problem = _readiness_problem(found)
    ready = (
        ("Ready", "False", "KubeletNotReady", problem)
        if problem
        else ("Ready", "True", "KubeletReady", "kubelet is posting ready status")
    )
    known = conditions_by_type((old or {}).get("conditions") or [])
    return [_build_condition(entry, known.get(entry[0]), now) for entry in [*wanted, ready]]


def _readiness_problem(found: NodeFindings) -> str:
    if found.is_stopping:
        return "node is shutting down"
    if found.readiness is None:
        return f"container runtime is down: {found.runtime_error}"
    problems = [] if found.readiness.runtime else ["container runtime not ready"]
    problems += [] if found.readiness.network else ["container runtime network not ready"]
    return ", ".join(problems) + ": " + "; ".join(found.readiness.problems) if problems else ""


def _build_condition(entry: tuple[str, str, str, str], old: Object | None, now: datetime) -> Object:
    kind, status, reason, message = entry
    moment = format_time(now)
    since = (
        old["lastTransitionTime"]
        if old is not None and old.get("status") == status and old.get("lastTransitionTime")
        else moment
    )
    return {
        "type": kind,
        "status": status,
        "reason": reason,
        "message": message,
        "lastHeartbeatTime": moment,
        "lastTransitionTime": since,
    }


def has_changed(status: Object, old: Object | None) -> bool:
    """Returns whether the status differs in more than its heartbeats."""
    return old is None or _without_heartbeats(status) != _without_heartbeats({key: old.get(key) for key in status})


def _without_heartbeats(status: Object) -> Object:
    conditions = conditions_by_type(status.get("conditions") or [])
    bare = {kind: {k: v for k, v in c.items() if k != "lastHeartbeatTime"} for kind, c in conditions.items()}
    return {**status, "conditions": {kind: bare[kind] for kind in bare if kind in (*_PRESSURE_TEXTS, "Ready")}}


def build_status_patch(status: Object, old: Object | None) -> Object:
    """Returns a strategic merge patch for the Node, with all conditions and the other changed fields of its status.

    It replaces the list of addresses, because a merge would keep old ones.
    """
    changed = {key: value for key, value in status.items() if key == "conditions" or (old or {}).get(key) != value}
    if "allocatable" in changed:
        removed = dict.fromkeys(((old or {}).get("allocatable") or {}).keys() - status["allocatable"].keys())
        changed["allocatable"] = {**status["allocatable"], **removed}
    if "addresses" in changed and (old or {}).get("addresses"):
        changed["addresses"] = [{"$patch": "replace"}, *status["addresses"]]
    return {"status": changed}
