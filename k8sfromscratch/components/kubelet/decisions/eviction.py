"""Selects the pod that the kubelet evicts if a resource of the node is scarce, and builds the message for its status.

Pods are ranked in three steps:

    1. pods that use more of the resource than they request come first
    2. among these, the pods with the lowest priority
    3. among these, the pod whose usage exceeds its requests most

Processes have no requests, so only the priority and the number of processes count. Static pods and pods with a system
priority are never evicted.
"""

from collections.abc import Iterable, Mapping
from dataclasses import field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import format_quantity
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.signals import Observation, is_critical
from k8sfromscratch.components.kubelet.decisions.thresholds import SIGNALS, Threshold
from k8sfromscratch.core.containers.runtime_state import Ending
from k8sfromscratch.core.pods.requests import amount_of, pod_requests

EVICTED = "Evicted"
IMMEDIATE_GRACE_S = 1.0
"""Grace period of a pod that is evicted because of a hard threshold or an exceeded limit."""


@record
class PodUsage:
    """What a running pod uses, by resource: `memory` and `ephemeral-storage` in bytes, `inodes`, `pids`.

    `containers` contains the same for each container, by its name. Resources that were not measured are missing.
    """

    pod: Object
    total: Mapping[str, int]
    containers: Mapping[str, Mapping[str, int]] = field(default_factory=dict)


def rank_pods(usages: Iterable[PodUsage], resource: str) -> list[PodUsage]:
    """Returns the pods that can be evicted, in the order of their eviction."""

    def rank(usage: PodUsage) -> tuple[bool, int, int]:
        excess = usage.total.get(resource, 0) - pod_requests(usage.pod["spec"]).get(resource, 0)
        priority = int(usage.pod["spec"].get("priority") or 0)
        return resource != "pids" and excess <= 0, priority, -excess

    return sorted((usage for usage in usages if not is_critical(usage.pod)), key=rank)


def build_eviction(
    usage: PodUsage, threshold: Threshold, found: Mapping[str, Observation], soft_grace_s: float = 0
) -> Ending:
    """Returns the reason for the end of the pod.

    `soft_grace_s` is the longest grace period after a soft threshold was met, or 0 for that of the pod.
    """
    resource, observation = SIGNALS[threshold.signal].resource, found[threshold.signal]
    minimum, available = threshold.minimum.of(observation.capacity), observation.available
    message = (
        f"The node was low on resource: {resource}. Threshold quantity: {_format(minimum, resource)},"
        f" available: {_format(available, resource)}. "
    )
    for container in spec.regular_containers(usage.pod):
        used = usage.containers.get(container["name"], {}).get(resource)
        request = amounts_of(container, "requests").get(resource, "0")
        if used is not None and used > amount_of(resource, request):
            message += (
                f"Container {container['name']} was using {_format(used, resource)}, request is {request}, has larger"
                f" consumption of {resource}. "
            )
    grace_s = IMMEDIATE_GRACE_S if threshold.is_hard else soft_grace_s or None
    return Ending(EVICTED, message, grace_s=grace_s, is_disruption=True)


def _format(amount: int, resource: str) -> str:
    return format_quantity(amount, "DecimalSI" if resource in ("inodes", "pids") else "BinarySI")
