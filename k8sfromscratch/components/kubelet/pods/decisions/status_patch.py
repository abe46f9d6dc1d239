"""Builds the patch that updates a pod's status in the API."""

from collections.abc import Iterator
from typing import Any

from k8sfromscratch.api.conditions import conditions_by_type
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.components.kubelet.decisions.resize import RESIZE_IN_PROGRESS, RESIZE_PENDING

TEMPORARY = (RESIZE_PENDING, RESIZE_IN_PROGRESS)
"""Conditions that the kubelet removes when they no longer apply."""
_CONTAINER_TYPES = {
    "initContainerStatuses": "init_container",
    "containerStatuses": "container",
    "ephemeralContainerStatuses": "ephemeral_container",
}


def find_terminations(old: Object, new: Object) -> Iterator[tuple[str, int, str]]:
    """Yields (type of container, exit code, reason) for containers that are terminated only in the new pod status."""
    for field, kind in _CONTAINER_TYPES.items():
        known = {each["name"] for each in old.get(field) or () if "terminated" in (each.get("state") or {})}
        for container in new.get(field) or ():
            ended = (container.get("state") or {}).get("terminated")
            if ended is not None and container["name"] not in known:
                yield kind, ended["exitCode"], ended.get("reason", "")


def may_wait(pod: Object, status: Object) -> bool:
    """Returns whether a status only shows that the pod is being prepared: no container has run, and none has a problem.

    A container with a postStart hook runs before its status shows it. The network policies of other nodes need its address.
    """
    if not pod or is_deleting(pod):
        return False
    if any((container.get("lifecycle") or {}).get("postStart") for container in spec.all_containers(pod)):
        return False
    containers = [each for field in _CONTAINER_TYPES for each in status.get(field) or ()]
    reasons = {((each.get("state") or {}).get("waiting") or {}).get("reason") for each in containers}
    return status.get("phase") == "Pending" and reasons <= {"ContainerCreating", "PodInitializing"}


def build_status_patch(pod: Object, status: Object) -> Object | None:
    """Returns the strategic merge patch that updates the status in the API, or None if nothing has changed.

    Conditions are merged by their type, so conditions of other components stay. Addresses would be merged, too, so
    podIPs and hostIPs are replaced as a whole.
    """
    old = status_of(pod)
    if spec.is_terminal(pod):
        # The phase is final. A status from before another client has set it must not revert it.
        status = {**status, "phase": old["phase"]}
    if "qosClass" in old:
        # The class is immutable. That of a mirror pod differs from the static pod's if admission has added resources.
        status = {**status, "qosClass": old["qosClass"]}
    changed: Object = {}
    for name, value in status.items():
        if name == "conditions":
            known = conditions_by_type(old.get("conditions") or [])
            differing = [_clear_missing(known.get(c["type"]), c) for c in value if _differs(known.get(c["type"]), c)]
            reported = {c["type"] for c in value}
            differing += [{"$patch": "delete", "type": t} for t in TEMPORARY if t in known and t not in reported]
            if differing:
                changed[name] = differing
        elif _normalize(old.get(name)) != _normalize(value):
            changed[name] = (
                [{"$patch": "replace"}, *value] if name in ("podIPs", "hostIPs") and old.get(name) else value
            )
    for name in ("reason", "message"):
        if name in old and name not in status and not spec.is_terminal(pod):
            changed[name] = None
    return {"status": changed} if changed else None


def _differs(old: Object | None, new: Object) -> bool:
    if "observedGeneration" in new and new["observedGeneration"] != (old or {}).get("observedGeneration"):
        return True
    return bool(_normalize(old) != _normalize(new))


def _clear_missing(old: Object | None, new: Object) -> Object:
    """Sets a missing reason or message to null. A merge would otherwise keep the old one."""
    return {**{key: None for key in ("reason", "message") if key in (old or {})}, **new}


def _normalize(value: Any) -> Any:
    """Normalizes a value for comparisons.

    Null, an empty object and a missing field are equal. The probe time and the observed generation of a condition are
    ignored.
    """
    if isinstance(value, dict):
        pairs = {k: _normalize(v) for k, v in value.items() if k not in ("lastProbeTime", "observedGeneration")}
        return {k: v for k, v in pairs.items() if v is not None and v != {}}
    return [_normalize(v) for v in value] if isinstance(value, list) else value
