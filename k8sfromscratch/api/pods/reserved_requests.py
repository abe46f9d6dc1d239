"""Computes the requests that a node reserves for a pod while it is resized.

resize            reserved for each container
none              the specification
in progress       the largest of: specification, allocated resources, applied resources (both in the status)
infeasible        the larger of: allocated resources, applied resources
"""

from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import parse_quantity


def build_reserved_spec(pod: Object) -> Object:
    """Returns the pod's specification with the requests that its node reserves.

    Returns the unchanged specification if the status reports the same requests, as for almost all pods.
    """
    spec, status = pod.get("spec") or {}, pod.get("status") or {}
    reported = {
        s.get("name"): s
        for key in ("containerStatuses", "initContainerStatuses")
        for s in status.get(key) or ()
        if s.get("resources") is not None
    }
    changed = {}
    for key in ("containers", "initContainers"):
        containers = [_reserve(pod, c, reported.get(c.get("name"))) for c in spec.get(key) or ()]
        if any(new is not old for new, old in zip(containers, spec.get(key) or (), strict=True)):
            changed[key] = containers
    if spec.get("resources") and status.get("resources") is not None:
        owner = _reserve(pod, spec, status)
        if owner is not spec:
            changed["resources"] = owner["resources"]
    return {**spec, **changed} if changed else spec


def _reserve(pod: Object, owner: Object, status: Object | None) -> Object:
    """Returns a container, or the specification of the pod, with its reserved requests."""
    desired = (owner.get("resources") or {}).get("requests") or {}
    if status is None:
        return owner
    applied, allocated = status["resources"].get("requests") or {}, status.get("allocatedResources") or {}
    if desired == applied == allocated:
        return owner
    is_infeasible = (condition_of(pod, "PodResizePending") or {}).get("reason") == "Infeasible"
    requests = _select_largest_amounts((applied, allocated) if is_infeasible else (desired, applied, allocated))
    return owner if requests == desired else {**owner, "resources": {**owner["resources"], "requests": requests}}


def _select_largest_amounts(lists: Iterable[Mapping[str, Any]]) -> Object:
    largest: Object = {}
    for amounts in lists:
        for name, amount in amounts.items():
            if name not in largest or parse_quantity(str(amount)) > parse_quantity(str(largest[name])):
                largest[name] = amount
    return largest
