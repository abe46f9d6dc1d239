"""Decides whether an object holds data, so that a deployment must not delete it to change an immutable field.

`manifests.removal` has the rules that need other objects, such as those for the owners of claims.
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


def has_keys(manifest: Object) -> bool:
    return manifest["apiVersion"] == "v1" and manifest["kind"] in ("ConfigMap", "Secret")


def _read_keys(manifest: Object) -> Object:
    return {**(manifest.get("data") or {}), **(manifest.get("binaryData") or {})}


def list_unique_keys(live: Object, previous: Object, manifest: Object, installation: Object) -> list[str]:
    """Returns the keys of a Secret or a ConfigMap whose values must stay, and exist only in the live object.

    `installation` is the manifest that a new cluster would get. It differs from `manifest` if a chart generates a
    password once, and later copies it from the cluster or omits it. All Secrets have their keys in `data`.
    """
    wanted = _read_keys(manifest)
    fresh = _read_keys(installation)

    def is_unique(key: str, value: str) -> bool:
        if key in wanted:
            return wanted[key] == value != fresh.get(key)
        return key in fresh or key not in _read_keys(previous)

    return sorted(key for key, value in _read_keys(live).items() if is_unique(key, value))
