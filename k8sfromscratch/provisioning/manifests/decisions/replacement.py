"""Decides whether an object holds data, so that a deployment must not delete it to change an immutable field.

No result contains the value of a key. `manifests.removal` has the rules that need other objects, such as those for the owners of claims.
"""

from k8sfromscratch.api.objects import Object

DISPOSABLE = {
    "": ("ConfigMap", "Pod", "ResourceQuota", "Secret", "Service"),
    "apiextensions.k8s.io": ("CustomResourceDefinition",),
    "apps": ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
    "batch": ("Job",),
    "discovery.k8s.io": ("EndpointSlice",),
    "networking.k8s.io": ("IngressClass",),
    "node.k8s.io": ("RuntimeClass",),
    "rbac.authorization.k8s.io": ("ClusterRoleBinding", "RoleBinding"),
    "resource.k8s.io": ("ResourceClaimTemplate",),
    "scheduling.k8s.io": ("PriorityClass",),
    "storage.k8s.io": ("CSIDriver", "StorageClass"),
}
"""The kinds that a manifest can create again, by their group. An operator may delete data with a custom resource."""


def is_disposable(manifest: Object) -> bool:
    return manifest["kind"] in DISPOSABLE.get(manifest["apiVersion"].rpartition("/")[0], ())


def _list_owners(live: Object, field: str, key: str) -> set[str]:
    entries = live["metadata"].get("managedFields", ())
    return {entry["manager"] for entry in entries if f"f:{key}" in entry.get("fieldsV1", {}).get(f"f:{field}", {})}


def _list_absent_keys(manifest: Object, live: Object) -> dict[str, set[str]]:
    """Returns the keys of a Secret or a ConfigMap that only the live object has, each with its managers."""
    if (manifest["apiVersion"], manifest["kind"]) not in (("v1", "ConfigMap"), ("v1", "Secret")):
        return {}
    return {
        key: _list_owners(live, field, key) | _list_owners(live, "stringData", key)
        for field in ("data", "binaryData")
        for key in sorted(live.get(field) or ())
        if key not in (manifest.get(field) or ())
    }


def list_unique_keys(manifest: Object, live: Object, manager: str) -> list[str]:
    """Returns the keys that another client has written, and that a new object would lack."""
    return [key for key, owners in _list_absent_keys(manifest, live).items() if owners != {manager}]


def list_earlier_keys(manifest: Object, live: Object, manager: str) -> list[str]:
    """Returns the keys that have left the manifest, and that release 0.37.1 has applied as `stringData`.

    The apiserver stores them in `data` without an owner, so no apply removes them.
    """
    absent = _list_absent_keys(manifest, live)
    return [key for key in absent if absent[key] == {manager} and not _list_owners(live, "data", key)]
