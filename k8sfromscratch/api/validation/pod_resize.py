"""Validates resizes of pods: updates of the subresource `pods/resize`, and the resize policies of containers.

A resize changes requests and limits of cpu and memory, of containers or of the pod as a whole. It cannot remove them,
and cannot change the pod's quality of service.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.pods.spec import is_sidecar
from k8sfromscratch.api.pods.static_pods import is_mirror_pod
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation.field import (
    NO_FIELD,
    duplicate,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
)

_RESOURCES = ("cpu", "memory")
_POLICIES = ("NotRequired", "RestartContainer")


def validate_resize_policies(container: Object, path: str, pod_policy: str | None) -> list[Cause]:
    """Validates `resizePolicy` of a container in a pod with this restart policy."""
    causes: list[Cause] = []
    seen: set[str] = set()
    at = f"{path}.resizePolicy"
    for at_policy, policy in iterate_items(container, "resizePolicy", path):
        resource, restart = policy.get("resourceName", ""), policy.get("restartPolicy", "")
        if resource in seen:
            causes.append(duplicate(at_policy, resource))
        seen.add(resource)
        for value, supported in ((resource, _RESOURCES), (restart, _POLICIES)):
            if not value:
                causes.append(required(at))
            elif value not in supported:
                causes.append(not_supported(at, value, supported))
        if pod_policy == "Never" and restart != "NotRequired":
            causes.append(invalid(at, restart, "must be 'NotRequired' when `restartPolicy` is 'Never'"))
    return causes


def validate_pod_resize(new: Object, old: Object) -> list[Cause]:
    """Compares a resized pod with the present one. The caller has validated its specification."""
    wanted, present, status = (part or {} for part in (new.get("spec"), old.get("spec"), old.get("status")))
    if is_mirror_pod(old):
        return [forbidden(NO_FIELD, "static pods cannot be resized")]
    if (present.get("os") or {}).get("name") == "windows":
        return [forbidden(NO_FIELD, "windows pods cannot be resized")]
    causes: list[Cause] = []
    if (status.get("qosClass") or compute_qos_class(old)) != compute_qos_class(new):
        detail = "Pod QOS Class may not change as a result of resizing"
        causes.append(invalid("spec", status_of(new).get("qosClass", ""), detail))
    if not _is_supported(status):
        causes.append(forbidden("spec", "Pod running on node without support for resize"))
    causes += _validate_pod_resources(wanted, present)
    if moved := _validate_order(wanted, present):
        return causes + moved
    for key in ("initContainers", "containers"):
        for (at, container), before in zip(iterate_items(wanted, key, "spec"), present.get(key) or (), strict=True):
            causes += _validate_removals(
                container.get("resources"), before.get("resources"), f"{at}.resources", "resource"
            )
            causes += _validate_container(container, before, at, is_init=key == "initContainers")
    if not causes and _exclude_resources(wanted) != _exclude_resources(present):
        causes.append(forbidden("spec", "only cpu and memory resources are mutable"))
    return causes


def _is_supported(status: Object) -> bool:
    """Returns whether the pod's kubelet supports resizes. Then it reports the resources of running containers."""
    running = [s for s in status.get("containerStatuses") or () if (s.get("state") or {}).get("running") is not None]
    return not running or running[0].get("resources") is not None


def _validate_pod_resources(new: Object, old: Object) -> list[Cause]:
    wanted, present = new.get("resources"), old.get("resources")
    if present and not wanted:
        return [forbidden("spec.resources", "pod-level resources cannot be removed")]
    causes = _validate_removals(wanted, present, "spec.resources", "pod-level resource")
    if _list_fixed_resources(wanted) != _list_fixed_resources(present):
        causes.append(forbidden("spec", "only cpu and memory resources are mutable at pod-level"))
    return causes


def _validate_order(new: Object, old: Object) -> list[Cause]:
    causes: list[Cause] = []
    for key in ("containers", "initContainers"):
        names = [c.get("name") for c in old.get(key) or ()]
        if len(new.get(key) or ()) != len(names):
            causes.append(forbidden(f"spec.{key}", f"{key} may not be added or removed on resize"))
            continue
        causes += [
            forbidden(f"{at}.name", f"{key} may not be renamed or reordered on resize")
            for (at, container), name in zip(iterate_items(new, key, "spec"), names, strict=True)
            if container.get("name") != name
        ]
    return causes


def _validate_removals(new: Object | None, old: Object | None, path: str, what: str) -> list[Cause]:
    return [
        forbidden(f"{path}.{part}", f"{what} {part} cannot be removed")
        for part in ("requests", "limits")
        if ((old or {}).get(part) or {}).keys() - ((new or {}).get(part) or {}).keys()
    ]


def _validate_container(new: Object, old: Object, path: str, *, is_init: bool) -> list[Cause]:
    if new == old:
        return []
    if _exclude_mutable_resources(new) != _exclude_mutable_resources(old):
        if not is_init:
            return [forbidden("spec", "only cpu and memory resources are mutable")]
        return [forbidden(path, "only cpu and memory resources for init or sidecar containers are mutable")]
    restarts = any(p.get("restartPolicy") == "RestartContainer" for p in new.get("resizePolicy") or ())
    if is_init and not is_sidecar(new) and restarts:
        detail = "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
        return [forbidden(path, detail)]
    return []


def _exclude_resources(spec: Object) -> Object:
    """Returns the pod's specification without its resources and containers. The caller compares the containers."""
    return {key: value for key, value in spec.items() if key not in ("resources", "containers", "initContainers")}


def _exclude_mutable_resources(container: Object) -> Object:
    return {**container, "resources": _list_fixed_resources(container.get("resources"))}


def _list_fixed_resources(resources: Mapping[str, Any] | None) -> Object:
    """Returns what a resize cannot change: claims, and amounts of other resources than cpu and memory."""
    others: Object = {
        part: {
            name: parse_quantity(str(amount))
            for name, amount in ((resources or {}).get(part) or {}).items()
            if name not in _RESOURCES
        }
        for part in ("requests", "limits")
    }
    return {**others, "claims": (resources or {}).get("claims") or []}
