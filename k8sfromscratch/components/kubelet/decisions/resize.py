"""In-place resize of pods: which resources a node allocates to a pod, and what changes in its containers (KEP-1287).

A pod has three sets of resources:

    desired      the pod's specification; `kubectl patch --subresource=resize` changes it
    allocated    what the node reserves for the pod; the kubelet creates containers with these resources
    applied      the limits and shares of a running container (`Container.resources`)

    desired ──allocate()──► allocated ──plan: ResizeContainer──► applied
       │                        └► until both are equal: condition PodResizeInProgress
       └► if the node has no room: condition PodResizePending, and another attempt later

A node allocates the changes of a pod together. The pod's status contains the allocated and the applied resources, so
that a restarted kubelet continues with them.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from decimal import Decimal
from typing import Any, Literal, TypeAlias

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.containers.runtime_state import ContainerState, PodRuntime
from k8sfromscratch.core.pods.requests import amount_of, pod_requests

RESIZE_PENDING = "PodResizePending"
RESIZE_IN_PROGRESS = "PodResizeInProgress"
DEFERRED, INFEASIBLE = "Deferred", "Infeasible"

RESIZABLE = ("cpu", "memory")
_MANAGERS = {"cpu": 'CPU Manager policy "static"', "memory": 'Memory Manager policy "Static"'}

PodResources: TypeAlias = Mapping[str, Object]
"""The `resources` of a pod's containers by name, and those of the pod itself with the name ""."""

Amounts: TypeAlias = dict[tuple[str, str], Decimal]


@record
class PendingResize:
    """Why the node has not allocated the desired resources. `reason` is Deferred or Infeasible."""

    reason: str
    message: str


# Reading and replacing a pod's resources


def desired_resources(pod: Object) -> PodResources:
    """Returns the resources in the pod's specification. Ephemeral containers cannot have any."""
    containers = spec.init_containers(pod) + spec.regular_containers(pod)
    found = {c["name"]: c.get("resources") or {} for c in containers}
    return {**found, "": pod["spec"]["resources"]} if spec_of(pod).get("resources") else found


def allocated_resources(pod: Object) -> PodResources:
    """Returns the resources that the pod's status reports as allocated.

    Without such a report, these are the desired ones. The status has no allocated limits. If all allocated requests are
    equal to the desired ones, the limits are too, because a node allocates all changes together.
    """
    desired = desired_resources(pod)
    status = status_of(pod)
    reported = {
        s["name"]: s for key in ("containerStatuses", "initContainerStatuses") for s in status.get(key) or () if s
    }
    if status.get("resources"):
        reported[""] = status
    allocated = {
        name: {**(reported[name].get("resources") or {}), "requests": reported[name].get("allocatedResources") or {}}
        if (reported.get(name) or {}).get("resources") is not None
        else resources
        for name, resources in desired.items()
    }
    is_allocated = all(_requests(allocated[name]) == _requests(desired[name]) for name in desired)
    return desired if is_allocated else allocated


def with_resources(pod: Object, resources: PodResources) -> Object:
    """Returns a pod with these resources. Returns the same object if it has them already."""
    if desired_resources(pod) == resources:
        return pod
    body = dict(pod["spec"])
    for key in ("containers", "initContainers"):
        if key in body:
            body[key] = [{**c, "resources": resources.get(c["name"], c.get("resources") or {})} for c in body[key]]
    if "" in resources:
        body["resources"] = resources[""]
    return {**pod, "spec": body}


def is_equal(one: PodResources, other: PodResources) -> bool:
    return one == other or (
        one.keys() == other.keys() and all(read_amounts(one[n]) == read_amounts(other[n]) for n in one)
    )


def read_amounts(resources: Object | None) -> Amounts:
    """Returns the requests and limits of cpu and memory: `{("limits", "cpu"): Decimal("0.5")}`."""
    return {
        (part, name): parse_quantity(str(quantity))
        for part in ("requests", "limits")
        for name, quantity in ((resources or {}).get(part) or {}).items()
        if name in RESIZABLE
    }


def _requests(resources: Object) -> Amounts:
    return {key: amount for key, amount in read_amounts(resources).items() if key[0] == "requests"}


# Allocation


def allocate(
    node: Object, pods: Sequence[Object], allocated: Mapping[str, PodResources], exclusive: Collection[str] = ()
) -> tuple[dict[str, PodResources], dict[str, PendingResize]]:
    """Allocates the desired resources of all pods for which the node has room.

    `pods` are the node's accepted pods that have not ended. `allocated` contains their present allocations by UID.
    `exclusive` are the resources (`cpu`) that the node assigns exclusively to Guaranteed pods. These cannot change.
    Returns the new allocations of changed pods, and the reasons for the others, both by UID.
    """
    requests = {
        objects.uid(pod): pod_requests(with_resources(pod, allocated[objects.uid(pod)])["spec"]) for pod in pods
    }
    resized = [pod for pod in pods if not is_equal(allocated[objects.uid(pod)], desired_resources(pod))]
    changed: dict[str, PodResources] = {}
    pending: dict[str, PendingResize] = {}
    for pod in sorted(resized, key=lambda pod: _importance(pod, requests[objects.uid(pod)])):
        uid = objects.uid(pod)
        wanted = pod_requests(pod["spec"])
        used = {name: sum(r.get(name, 0) for other, r in requests.items() if other != uid) for name in RESIZABLE}
        obstacle = _find_exclusive(pod, allocated[uid], exclusive) or _find_obstacle(node, wanted, requests[uid], used)
        if obstacle is None:
            changed[uid], requests[uid] = desired_resources(pod), wanted
        else:
            pending[uid] = obstacle
    return changed, pending


def _importance(pod: Object, present: Mapping[str, int]) -> tuple[Any, ...]:
    """Sorts resizes: smaller requests first, then by priority, quality of service, and waiting time."""
    wanted = pod_requests(pod["spec"])
    waiting = condition_of(pod, RESIZE_PENDING)
    return (
        any(wanted.get(name, 0) > present.get(name, 0) for name in RESIZABLE),
        -int(pod["spec"].get("priority") or 0),
        compute_qos_class(pod) != "Guaranteed",
        waiting is None,
        str((waiting or {}).get("lastTransitionTime") or ""),
        objects.uid(pod),
    )


def _find_exclusive(pod: Object, allocated: PodResources, exclusive: Collection[str]) -> PendingResize | None:
    if compute_qos_class(pod) != "Guaranteed":
        return None
    desired = desired_resources(pod)
    for name in exclusive:
        key = ("requests", name)
        if any(_requests(desired[c]).get(key) != _requests(allocated.get(c, {})).get(key) for c in desired if c):
            return PendingResize(INFEASIBLE, f"Resize is infeasible for Guaranteed Pods alongside {_MANAGERS[name]}")
    return None


def _find_obstacle(
    node: Object, wanted: Mapping[str, int], present: Mapping[str, int], used: Mapping[str, int]
) -> PendingResize | None:
    allocatable = status_of(node).get("allocatable") or {}
    capacity = {name: amount_of(name, allocatable.get(name, "0")) for name in RESIZABLE}
    increased = [name for name in RESIZABLE if wanted.get(name, 0) > present.get(name, 0)]
    for name in increased:
        if wanted[name] > capacity[name]:
            amounts = f"{name}, requested: {wanted[name]}, capacity: {capacity[name]}"
            return PendingResize(INFEASIBLE, f"Node didn't have enough capacity: {amounts}")
    for name in increased:
        if wanted[name] > capacity[name] - used[name]:
            amounts = f"{name}, requested: {wanted[name]}, used: {used[name]}, capacity: {capacity[name]}"
            return PendingResize(DEFERRED, f"Node didn't have enough resource: {amounts}")
    return None


# Running containers


def find_change(container: Object, applied: Object | None) -> Literal["", "resize", "restart"]:
    """Returns how a running container gets the resources of its specification.

    The result is empty if it has them. `applied` is None if the kubelet does not know what the container has.
    """
    if applied == (container.get("resources") or {}):
        return ""
    if applied is None:
        return "resize"
    wanted, present = read_amounts(container.get("resources")), read_amounts(applied)
    changed = {key[1] for key in wanted.keys() | present.keys() if wanted.get(key) != present.get(key)}
    if _needs_restart(container, changed):
        return "restart"
    return "resize" if changed else ""


def _needs_restart(container: Object, changed: Collection[str]) -> bool:
    policies = {p["resourceName"]: p["restartPolicy"] for p in container.get("resizePolicy") or ()}
    return any(policies.get(name) == "RestartContainer" for name in changed)


def list_outdated(pod: Object, runtime: PodRuntime, applied_to_pod: Object | None) -> frozenset[str]:
    """Returns the IDs of the containers that must restart, because they inherit a limit of the pod that changes."""
    wanted, present = read_amounts(pod["spec"].get("resources")), read_amounts(applied_to_pod)
    changed = [name for name in RESIZABLE if wanted.get(("limits", name)) != present.get(("limits", name))]
    outdated = set()
    for running in runtime.alive():
        container = spec.find_container(pod, running.name) or {}
        own = read_amounts(container.get("resources"))
        if _needs_restart(container, [name for name in changed if ("limits", name) not in own]):
            outdated.add(running.id)
    return frozenset(outdated)


def is_resizing(runtime: PodRuntime, allocated: PodResources, applied_to_pod: Object | None = None) -> bool:
    """Returns whether the pod or a running container does not have its allocated resources yet.

    `applied_to_pod` are the present resources of the pod as a whole, or None if they are the allocated ones.
    """
    if applied_to_pod is not None and read_amounts(applied_to_pod) != read_amounts(allocated.get("")):
        return True
    return any(
        c.state is ContainerState.RUNNING
        and c.resources is not None
        and c.resources != allocated.get(c.name)
        and read_amounts(c.resources) != read_amounts(allocated.get(c.name))
        for c in runtime.containers
    )


# Events


def describe_resize(prefix: str, pod: Object, error: str = "") -> str:
    """Returns the message of a resize event: `Pod resize started: {"containers":[…],"generation":2}`."""
    summary: Object = {
        key: [{"name": c["name"], "resources": c.get("resources") or {}} for c in pod["spec"][key]]
        for key in ("initContainers", "containers")
        if pod["spec"].get(key)
    }
    summary["generation"] = pod["metadata"].get("generation", 0)
    if error:
        summary["error"] = error
    return f"{prefix}: {json.dumps(summary, separators=(',', ':'))}"
