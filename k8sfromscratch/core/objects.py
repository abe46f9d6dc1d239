"""Helpers that read and build API objects: metadata, owner references, and the state of pods."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import (
    Object,
    annotations_of,
    controller_of,
    is_deleting,
    metadata_of,
    spec_of,
)
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import parse_time, seconds_until
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.pods.config_copies import use_copies
from k8sfromscratch.core.pods.needs import add_gate, has_needs


def name(obj: Mapping[str, Any]) -> str:
    return obj["metadata"]["name"]


def namespace(obj: Mapping[str, Any]) -> str:
    """Returns the namespace, or an empty string for a cluster-scoped object."""
    return obj["metadata"].get("namespace") or ""


def uid(obj: Mapping[str, Any]) -> str:
    return obj["metadata"].get("uid", "")


def selector(owner: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the selector as a LabelSelector. A ReplicationController has an older form that contains only labels."""
    stated = spec_of(owner).get("selector") or {}
    return {"matchLabels": stated} if owner.get("kind") == "ReplicationController" else stated


def finalizers(obj: Mapping[str, Any]) -> list[str]:
    return obj["metadata"].get("finalizers") or []


def annotated_number(obj: Mapping[str, Any], annotation: str) -> int | None:
    """Returns the number in an annotation, or None if it is missing or contains anything but digits."""
    text = annotations_of(obj).get(annotation, "")
    return int(text) if text.isascii() and text.isdigit() else None


def created_at(obj: Mapping[str, Any]) -> str:
    """Returns the creation time, or an empty string if the apiserver has not stored the object.

    The format sorts by time.
    """
    return obj["metadata"].get("creationTimestamp") or ""


def sort_by_age(objects: Iterable[Object]) -> list[Object]:
    """Sorts objects by creation time, oldest first, then by name."""
    return sorted(objects, key=lambda obj: (created_at(obj), name(obj)))


def copy_with(obj: Object, **parts: Any) -> Object:
    """Returns a copy with the given top-level fields replaced.

    The metadata is copied too, so the caller may change it.
    """
    return {**obj, "metadata": copy_object(obj["metadata"]), **parts}


# Owners.


def owner_references(obj: Mapping[str, Any]) -> list[dict[str, Any]]:
    return obj["metadata"].get("ownerReferences") or []


def is_controlled_by(obj: Mapping[str, Any], owner: Mapping[str, Any]) -> bool:
    ref = controller_of(obj)
    return ref is not None and ref["uid"] == uid(owner)


def controller_reference(resource: Resource, owner: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        "name": name(owner),
        "uid": uid(owner),
        "controller": True,
        "blockOwnerDeletion": True,
    }


def pod_from_template(template: Mapping[str, Any], resource: Resource, owner: Mapping[str, Any]) -> Object:
    """Builds the pod of a workload controller. The apiserver generates the end of its name.

    The pod reads the copies of the configuration history, and waits for the needs of its owner.
    """
    wanted = metadata_of(template)
    metadata: dict[str, Any] = {"generateName": f"{name(owner)}-", "namespace": namespace(owner)}
    metadata |= copy_object(
        {part: wanted[part] for part in ("labels", "annotations", "finalizers") if wanted.get(part)}
    )
    metadata["ownerReferences"] = [controller_reference(resource, owner)]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": copy_object(spec_of(template))}
    use_copies(pod)
    if has_needs(owner) and not spec_of(pod).get("nodeName"):
        add_gate(pod)
    return pod


# Pods.


def is_pod_active(pod: Mapping[str, Any]) -> bool:
    """Returns whether the pod counts as a replica: it has not finished and is not being deleted."""
    return not is_terminal(pod) and not is_deleting(pod)


def is_pod_terminating(pod: Mapping[str, Any]) -> bool:
    """Returns whether the pod is being deleted and has not finished yet."""
    return is_deleting(pod) and not is_terminal(pod)


def is_pod_ready(pod: Mapping[str, Any]) -> bool:
    return is_condition_true(pod, "Ready")


def available_in_s(pod: Mapping[str, Any], min_ready_s: int, now: datetime) -> float | None:
    """Returns the seconds until the pod has been ready for `min_ready_s`, or None if it is not ready.

    A value of 0 or less means that the pod is available.
    """
    ready = condition_of(pod, "Ready")
    if ready is None or ready["status"] != "True":
        return None
    if not min_ready_s:
        return 0.0
    since = ready.get("lastTransitionTime")
    return seconds_until(parse_time(since) + timedelta(seconds=min_ready_s), now) if since else float(min_ready_s)


def is_pod_available(pod: Mapping[str, Any], min_ready_s: int, now: datetime) -> bool:
    left_s = available_in_s(pod, min_ready_s, now)
    return left_s is not None and left_s <= 0


def resolve_percentage(value: int | str, total: int, *, round_up: bool) -> int:
    """Converts an integer or a percentage of `total` to a number: `25%` of 10 is 3 rounded up, 2 rounded down.

    Raises ValueError for any other string.
    """
    if isinstance(value, int):
        return value
    if not value.endswith("%"):
        raise ValueError(f"{value!r} is neither an integer nor a percentage")
    share = int(value[:-1]) * total
    return -(-share // 100) if round_up else share // 100
