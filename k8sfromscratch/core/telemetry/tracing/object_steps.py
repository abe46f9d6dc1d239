"""What a change of an object shows about the component that has caused it.

    Pod gets spec.nodeName                  the scheduler has assigned it to a node
    Pod gets a running container            the kubelet of its node has started it
    ReplicaSet gets other spec.replicas     the deployment controller has scaled it

The functions use only fields that every Kubernetes cluster sets.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core.network.service_endpoints import is_ready

_NO_OBJECT: Mapping[str, Any] = {"metadata": {}, "spec": {}, "status": {}}


class ObjectStep(NamedTuple):
    component: str
    text: str
    is_problem: bool = False


def describe(obj: Object) -> str:
    return f"{obj['kind']} {obj['metadata']['name']}"


def is_finished(obj: Object) -> bool:
    """Returns whether nothing more is expected to happen to the object: all its pods run, or it has completed."""
    if is_deleting(obj):
        return False
    spec, status = spec_of(obj), status_of(obj)
    if status.get("observedGeneration", obj["metadata"].get("generation", 0)) < obj["metadata"].get("generation", 0):
        return False
    match obj["kind"]:
        case "Pod":
            return is_terminal(obj) or is_condition_true(obj, "Ready")
        case "Deployment":
            counts = {status.get(name) or 0 for name in ("replicas", "updatedReplicas", "availableReplicas")}
            return "observedGeneration" in status and counts == {spec.get("replicas", 1)}
        case "ReplicaSet" | "ReplicationController":
            return "observedGeneration" in status and (status.get("readyReplicas") or 0) == spec.get("replicas", 1)
        case "StatefulSet":
            wanted, updated = spec.get("replicas", 1), status.get("updateRevision") == status.get("currentRevision")
            return "observedGeneration" in status and (status.get("readyReplicas") or 0) == wanted and updated
        case "DaemonSet":
            wanted = status.get("desiredNumberScheduled") or 0
            counts = {status.get(name) or 0 for name in ("numberAvailable", "updatedNumberScheduled")}
            return "observedGeneration" in status and counts == {wanted}
        case "Job":
            return any(is_condition_true(obj, kind) for kind in ("Complete", "Failed", "Suspended"))
        case "PersistentVolumeClaim":
            return status.get("phase") == "Bound"
    return True


def find_steps(old: Object | None, new: Object | None) -> Iterator[ObjectStep]:
    """Yields the steps between two states of an object. Either state can be None. The creation is no step."""
    obj = new if new is not None else old
    assert obj is not None, "a change has an old or a new object"
    if new is None:
        yield ObjectStep(_find_deleter(obj), f"{describe(obj)} is deleted")
        return
    before = _NO_OBJECT if old is None else old
    if obj["kind"] == "Pod":
        yield from _find_pod_steps(before, new)
    elif obj["kind"] == "EndpointSlice":
        if _count_ready(new) != _count_ready(before):
            count = _count_ready(new)
            yield ObjectStep(
                "endpointslice controller", f"publishes {count} ready {'address' if count == 1 else 'addresses'}"
            )
    else:
        yield from _find_workload_steps(old, new)


def _find_workload_steps(old: Object | None, new: Object) -> Iterator[ObjectStep]:
    component = f"{new['kind'].lower()} controller"
    if old is not None and new["metadata"].get("ownerReferences"):
        before, after = (spec_of(obj).get("replicas") for obj in (old, new))
        if before != after:
            yield ObjectStep(find_creator(new), f"scales {describe(new)} from {before} to {after}")
    if is_deleting(new) and not is_deleting(old or _NO_OBJECT):
        yield ObjectStep(component, f"{describe(new)} waits for its finalizers")
    if old is not None and not is_finished(old) and is_finished(new) and not new["metadata"].get("ownerReferences"):
        is_failed = new["kind"] == "Job" and is_condition_true(new, "Failed")
        yield ObjectStep(component, f"{describe(new)} {'has failed' if is_failed else 'is complete'}", is_failed)


def _find_pod_steps(old: Mapping[str, Any], new: Object) -> Iterator[ObjectStep]:
    name, node = describe(new), spec_of(new).get("nodeName") or ""
    status, before = status_of(new), status_of(old)
    if node and not spec_of(old).get("nodeName"):
        yield ObjectStep("scheduler", f"assigns {name} to {node}")
    kubelet = _find_kubelet(new)
    if is_deleting(new) and not is_deleting(old):
        yield ObjectStep(kubelet, f"stops {name}")
    if _is_new(old, new, "PodReadyToStartContainers"):
        yield ObjectStep(kubelet, f"has created the network of {name}")
    for field in ("initContainerStatuses", "containerStatuses"):
        known = {container["name"]: container.get("state") or {} for container in before.get(field) or ()}
        for container in status.get(field) or ():
            yield from _find_container_steps(
                kubelet, f"container {container['name']} of {name}", known.get(container["name"], {}), container
            )
    if _is_new(old, new, "Ready"):
        yield ObjectStep(kubelet, f"{name} is ready")
    phase = status.get("phase")
    if phase != before.get("phase") and is_terminal(new):
        yield ObjectStep(kubelet, f"{name} has {'completed' if phase == 'Succeeded' else 'failed'}", phase == "Failed")


def _find_container_steps(
    kubelet: str, name: str, before: Mapping[str, Any], container: Mapping[str, Any]
) -> Iterator[ObjectStep]:
    state = container.get("state") or {}
    if "running" in state and "running" not in before:
        yield ObjectStep(kubelet, f"starts {name}")
    code = (state.get("terminated") or {}).get("exitCode", 0)
    if code and "terminated" not in before:
        yield ObjectStep(kubelet, f"{name} has ended with exit code {code}", True)
    reason, known = ((value.get("waiting") or {}).get("reason", "") for value in (state, before))
    if reason != known and reason not in ("", "ContainerCreating", "PodInitializing"):
        yield ObjectStep(kubelet, f"{name}: {reason}", True)


def find_creator(obj: Object) -> str:
    """Returns the component that creates the object: the controller of its owner, or the client that has written it."""
    owners = obj["metadata"].get("ownerReferences") or ()
    owner = controller_of(obj) or next(iter(owners), None)
    if owner is not None:
        # Services own their EndpointSlices, but no controller has this name.
        return "endpointslice controller" if owner["kind"] == "Service" else f"{owner['kind'].lower()} controller"
    managers = obj["metadata"].get("managedFields") or ()
    return str(managers[0].get("manager", "a client")) if managers else "a client"


def _find_deleter(obj: Object) -> str:
    """Returns the component that has removed an object: the last one that it was waiting for."""
    if obj["kind"] == "Pod":
        return _find_kubelet(obj)
    return "garbage collector" if obj["metadata"].get("ownerReferences") else "apiserver"


def _find_kubelet(pod: Object) -> str:
    return f"kubelet {spec_of(pod).get('nodeName') or ''}".rstrip()


def _is_new(old: Mapping[str, Any], new: Object, condition: str) -> bool:
    return is_condition_true(new, condition) and not is_condition_true(old, condition)


def _count_ready(slice_: Mapping[str, Any]) -> int:
    return sum(map(is_ready, slice_.get("endpoints") or ()))
