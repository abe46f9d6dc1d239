"""Returns the kind, group, version and verbs of each subresource, for discovery and admission.

pods/exec            PodExecOptions, v1
deployments/scale    Scale, autoscaling/v1
pods/status          Pod, v1 (the object itself)

The kind that a DELETE returns also depends on the resource: see RETURNS_DELETED.
"""

from k8sfromscratch.api.resource import Resource

# (kind, group, version, verbs). Other subresources have the kind of their resource, and the verbs get, patch and
# update.
_SUBRESOURCES: dict[str, tuple[str, str, str, tuple[str, ...]]] = {
    "scale": ("Scale", "autoscaling", "v1", ("get", "patch", "update")),
    "binding": ("Binding", "", "v1", ("create",)),
    "eviction": ("Eviction", "policy", "v1", ("create",)),
    "token": ("TokenRequest", "authentication.k8s.io", "v1", ("create",)),
    "exec": ("PodExecOptions", "", "v1", ("create", "get")),
    "attach": ("PodAttachOptions", "", "v1", ("create", "get")),
    "portforward": ("PodPortForwardOptions", "", "v1", ("create", "get")),
}
_PROXY_KINDS = {"pods": "PodProxyOptions", "services": "ServiceProxyOptions", "nodes": "NodeProxyOptions"}
_PROXY_VERBS = ("create", "delete", "get", "patch", "update")

RETURNS_DELETED = frozenset(
    {
        "pods",
        "services",
        "serviceaccounts",
        "persistentvolumes",
        "persistentvolumeclaims",
        "podtemplates",
        "resourcequotas",
        *(
            f"{name}.storage.k8s.io"
            for name in ("csidrivers", "csinodes", "storageclasses", "volumeattachments", "volumeattributesclasses")
        ),
        *(
            f"{name}.resource.k8s.io"
            for name in (
                "deviceclasses",
                "devicetaintrules",
                "resourceclaims",
                "resourceclaimtemplates",
                "resourceslices",
            )
        ),
    }
)
"""Resources whose DELETE returns the deleted object. Others return a Status with its name."""


def describe_subresource(resource: Resource, name: str) -> tuple[str, str, str, tuple[str, ...]]:
    """Returns (kind, group, version, verbs) of the subresource `name`."""
    if name == "proxy":
        return _PROXY_KINDS.get(resource.plural, resource.kind), "", "v1", _PROXY_VERBS
    if name == "log":
        return resource.kind, resource.group, resource.version, ("get",)
    if name == "finalize":
        return resource.kind, resource.group, resource.version, ("update",)
    return _SUBRESOURCES.get(name, (resource.kind, resource.group, resource.version, ("get", "patch", "update")))
