"""Validates `spec.os` of a pod, and rejects the fields that its operating system does not have."""

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.validation.field import forbidden, iterate_items, not_supported, required

_LINUX_SHARED = ("appArmorProfile", "seLinuxOptions", "seccompProfile", "runAsUser", "runAsGroup")
_LINUX_POD = (
    *_LINUX_SHARED, "fsGroup", "fsGroupChangePolicy", "sysctls", "supplementalGroups", "supplementalGroupsPolicy",
    "seLinuxChangePolicy",
)  # fmt: skip
_LINUX_CONTAINER = (
    *_LINUX_SHARED, "capabilities", "readOnlyRootFilesystem", "privileged", "allowPrivilegeEscalation", "procMount",
)  # fmt: skip
_NOT_ON_WINDOWS = "cannot be set for a windows pod"


def validate_pod_os(spec: Object, path: str) -> list[Cause]:
    match spec["os"].get("name"):
        case "linux":
            keys = ("windowsOptions",)
            return _forbid_in_contexts(spec, path, keys, keys, "windows options cannot be set for a linux pod")
        case "windows":
            return _validate_windows_pod(spec, path)
        case None | "":
            return [required(f"{path}.os.name")]
        case name:
            return [not_supported(f"{path}.os", name, ("linux", "windows"))]


def _validate_windows_pod(spec: Object, path: str) -> list[Cause]:
    keys: list[str] = [key for key in ("hostUsers", "shareProcessNamespace") if key in spec]
    keys += [key for key in ("hostPID", "hostIPC") if spec.get(key)]
    causes = [forbidden(f"{path}.{key}", _NOT_ON_WINDOWS) for key in keys]
    if "resources" in spec:
        causes.append(forbidden(f"{path}.resources", "may not be set for a windows pod"))
    return causes + _forbid_in_contexts(spec, path, _LINUX_POD, _LINUX_CONTAINER, _NOT_ON_WINDOWS)


def _forbid_in_contexts(
    spec: Object, path: str, pod_keys: tuple[str, ...], container_keys: tuple[str, ...], detail: str
) -> list[Cause]:
    """Rejects these keys in the security contexts of the pod and of its containers."""
    owners = [(path, spec, pod_keys)]
    for kind in CONTAINER_FIELDS:
        owners += [(at, container, container_keys) for at, container in iterate_items(spec, kind, path)]
    return [
        forbidden(f"{at}.securityContext.{key}", detail)
        for at, owner, keys in owners
        for key in keys
        if (owner.get("securityContext") or {}).get(key) not in (None, [])
    ]
