"""The type of every Kubernetes object, which is the dict that `kubectl get -o json` prints, and its common fields.

Each of these fields can be absent or null, also `metadata` in a request or a template. The functions then return an empty
value that is not part of the object. To change a field, use `setdefault` instead.
"""

from collections.abc import Mapping
from typing import Any

Object = dict[str, Any]

TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
"""The annotation in which the apiserver counts the templates of a DaemonSet."""


def metadata_of(obj: Mapping[str, Any]) -> Object:
    return obj.get("metadata") or {}


def spec_of(obj: Mapping[str, Any]) -> Object:
    return obj.get("spec") or {}


def status_of(obj: Mapping[str, Any]) -> Object:
    return obj.get("status") or {}


def labels_of(obj: Mapping[str, Any]) -> dict[str, str]:
    return (obj.get("metadata") or {}).get("labels") or {}


def annotations_of(obj: Mapping[str, Any]) -> dict[str, str]:
    return (obj.get("metadata") or {}).get("annotations") or {}


def key_of(obj: Mapping[str, Any]) -> str:
    """Returns `namespace/name`, or only the name for a cluster-scoped object."""
    metadata = obj["metadata"]
    namespace = metadata.get("namespace")
    return f"{namespace}/{metadata['name']}" if namespace else metadata["name"]


def is_deleting(obj: Mapping[str, Any]) -> bool:
    return bool((obj.get("metadata") or {}).get("deletionTimestamp"))


def controller_of(obj: Mapping[str, Any]) -> Object | None:
    """Returns the owner reference with `controller: true`, or None. An object has at most one."""
    reference: Object
    for reference in metadata_of(obj).get("ownerReferences") or ():
        if reference.get("controller"):
            return reference
    return None


def controller_uid_of(obj: Mapping[str, Any]) -> str:
    """Returns the uid of the object that controls this one, or an empty string."""
    return (controller_of(obj) or {}).get("uid", "")


def is_newer(obj: Object, other: Object) -> bool:
    """Returns whether `obj` is a later version of the same stored object. Resource versions increase (KEP-5504)."""
    ours, theirs = metadata_of(obj), metadata_of(other)
    if ours.get("uid") != theirs.get("uid"):
        return False
    return int(ours.get("resourceVersion") or 0) > int(theirs.get("resourceVersion") or 0)
