"""The observed state of a pod, from which the kubelet builds its status."""

from collections.abc import Mapping, Sequence
from dataclasses import field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.resize import PendingResize, PodResources
from k8sfromscratch.core.containers.runtime_state import Ending, Health, PodRuntime, Waiting


@record
class Report:
    """The observed state of a pod, from which its status is built.

    `ended` is true if no container of the pod will run again. `runtime_name` is the prefix of container ids
    (`containerd://…`). `allocated` contains the resources that the node has allocated; None if they are the desired
    ones. `applied_to_pod` are the present resources of the pod as a whole; None if they are the allocated ones.
    `pending_resize` is the reason why the node has not allocated the desired resources. `resize_error` is the reason
    why a container did not get the allocated ones. `device_health` contains `allocatedResourcesStatus` by container.
    """

    runtime: PodRuntime = field(default_factory=PodRuntime)
    health: Mapping[str, Health] = field(default_factory=dict)
    waiting: Mapping[str, Waiting] = field(default_factory=dict)
    ending: Ending | None = None
    ended: bool = False
    host_ips: Sequence[str] = ()
    runtime_name: str = "containerd"
    allocated: PodResources | None = None
    applied_to_pod: Object | None = None
    pending_resize: PendingResize | None = None
    resize_error: str = ""
    device_health: Mapping[str, Sequence[Object]] = field(default_factory=dict)
