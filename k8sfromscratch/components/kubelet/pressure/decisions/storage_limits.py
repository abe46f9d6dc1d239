"""Checks the limits of ephemeral storage: of emptyDir volumes, of the whole pod, and of each container.

The kernel does not enforce these limits, so the kubelet evicts a pod that exceeds one.
"""

from collections.abc import Mapping
from dataclasses import field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import format_quantity, parse_bytes
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.eviction import EVICTED, IMMEDIATE_GRACE_S
from k8sfromscratch.components.kubelet.decisions.signals import is_critical
from k8sfromscratch.core.containers.runtime_state import Ending

STORAGE = "ephemeral-storage"


@record
class PodStorage:
    """Bytes or inodes on the disk: of each container's writable layer and logs, by its name, and of each volume there.

    `logs` is the part of the logs in `containers`.
    """

    containers: Mapping[str, int] = field(default_factory=dict)
    volumes: Mapping[str, int] = field(default_factory=dict)
    logs: Mapping[str, int] = field(default_factory=dict)

    @property
    def total(self) -> int:
        return sum(self.containers.values()) + sum(self.volumes.values())


def has_storage_limits(pod: Object) -> bool:
    return bool(_volume_limits(pod)) or any(_container_limit(c) for c in spec.regular_containers(pod))


def find_excess(pod: Object, used: PodStorage) -> Ending | None:
    """Returns why the pod must be evicted, or None if it keeps its limits."""
    message = "" if is_critical(pod) else _describe_excess(pod, used)
    return Ending(EVICTED, message, grace_s=IMMEDIATE_GRACE_S) if message else None


def _describe_excess(pod: Object, used: PodStorage) -> str:
    for name, limit in _volume_limits(pod).items():
        if used.volumes.get(name, 0) > parse_bytes(limit):
            return f'Usage of EmptyDir volume "{name}" exceeds the limit "{limit}". '
    limits = {c["name"]: limit for c in spec.regular_containers(pod) if (limit := _container_limit(c))}
    total_bytes = _total_limit_bytes(pod)
    if total_bytes and used.total > total_bytes:
        shown = format_quantity(total_bytes, "BinarySI")
        return f"Pod ephemeral local storage usage exceeds the total limit of containers {shown}. "
    for name, limit in limits.items():
        if used.containers.get(name, 0) > parse_bytes(limit):
            return f'Container {name} exceeded its local ephemeral storage limit "{limit}". '
    return ""


def _volume_limits(pod: Object) -> dict[str, str]:
    """Returns the size limits of the emptyDir volumes on the disk. The kernel enforces those of volumes in memory."""
    sources = {volume["name"]: volume.get("emptyDir") or {} for volume in pod["spec"].get("volumes") or ()}
    return {
        name: str(source["sizeLimit"])
        for name, source in sources.items()
        if not source.get("medium") and parse_bytes(str(source.get("sizeLimit") or "0"))
    }


def _total_limit_bytes(pod: Object) -> int:
    """Returns the limit of the pod, or 0 without one. Containers without a limit do not raise it.

    Init containers run one after another, before the others.
    """
    together = spec.long_running_containers(pod)
    sizes = [sum(parse_bytes(_container_limit(c) or "0") for c in together)]
    return max(sizes + [parse_bytes(_container_limit(c) or "0") for c in spec.init_containers(pod)])


def _container_limit(container: Object) -> str:
    limit = str(amounts_of(container, "limits").get(STORAGE) or "")
    return limit if limit and parse_bytes(limit) else ""
