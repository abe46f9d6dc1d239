"""The level restricted of the Pod Security Standards: requires more secure settings than the level baseline.

Some checks replace a less strict check of the baseline.

Source: k8s.io/pod-security-admission/policy.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.components.apiserver.admission.decisions.pod_security.baseline import (
    Check,
    Finding,
    Subject,
    Versions,
    check_proc_mount,
    find_setters,
    format_names,
    list_bad_seccomp,
    quote_all,
    read_security_context,
)

_VOLUMES = frozenset(
    {"configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "persistentVolumeClaim", "projected", "secret"}
)
_OTHER_VOLUMES = (
    "hostPath", "gcePersistentDisk", "awsElasticBlockStore", "gitRepo", "nfs", "iscsi", "glusterfs", "rbd", "flexVolume", "cinder", "cephfs", "flocker", "fc",
    "azureFile", "vsphereVolume", "quobyte", "azureDisk", "portworxVolume", "scaleIO", "storageos", "image",
)  # fmt: skip


def check_privilege_escalation(subject: Subject) -> Finding | None:
    bad = [
        container["name"]
        for container in subject.containers
        if read_security_context(container).get("allowPrivilegeEscalation") is not False
    ]
    if not bad:
        return None
    return Finding(
        "allowPrivilegeEscalation != false",
        f"{format_names('container', bad)} must set securityContext.allowPrivilegeEscalation=false",
    )


def check_capabilities(subject: Subject) -> Finding | None:
    keeping, adding, added = [], [], set()
    for container in subject.containers:
        own = read_security_context(container).get("capabilities") or {}
        if "ALL" not in (own.get("drop") or ()):
            keeping.append(container["name"])
        forbidden = set(own.get("add") or ()) - {"NET_BIND_SERVICE"}
        if forbidden:
            adding.append(container["name"])
            added |= forbidden
    details = []
    if keeping:
        details.append(f'{format_names("container", keeping)} must set securityContext.capabilities.drop=["ALL"]')
    if adding:
        details.append(
            f"{format_names('container', adding)} must not include {quote_all(sorted(added))} in securityContext.capabilities.add"
        )
    return Finding("unrestricted capabilities", "; ".join(details)) if details else None


def check_volumes(subject: Subject) -> Finding | None:
    bad, kinds = [], set()
    for volume in subject.spec.get("volumes") or ():
        if not _VOLUMES & volume.keys():
            bad.append(volume["name"])
            kinds.add(next((kind for kind in _OTHER_VOLUMES if kind in volume), "unknown"))
    if not bad:
        return None
    verb, noun = "uses" if len(bad) == 1 else "use", "restricted volume type" + ("" if len(kinds) == 1 else "s")
    return Finding("restricted volume types", f"{format_names('volume', bad)} {verb} {noun} {quote_all(sorted(kinds))}")


def check_run_as_non_root(subject: Subject) -> Finding | None:
    found = find_setters(subject, lambda context: ["false"] if context.get("runAsNonRoot") is False else [])
    if found:
        return Finding("runAsNonRoot != true", f"{found} must not set securityContext.runAsNonRoot=false")
    missing = [
        container["name"]
        for container in subject.containers
        if read_security_context(container).get("runAsNonRoot") is None
    ]
    if not missing or subject.security.get("runAsNonRoot"):
        return None
    return Finding(
        "runAsNonRoot != true",
        f"pod or {format_names('container', missing)} must set securityContext.runAsNonRoot=true",
    )


def check_run_as_user(subject: Subject) -> Finding | None:
    found = find_setters(subject, lambda context: ["0"] if context.get("runAsUser") == 0 else [])
    return Finding("runAsUser=0", f"{found} must not set runAsUser=0") if found else None


def _unless_user_namespace(check: Callable[[Subject], Finding | None]) -> Callable[[Subject], Finding | None]:
    """Root of a user namespace has no privileges on the node (KEP-127)."""
    return lambda subject: None if subject.has_user_namespace else check(subject)


def check_seccomp(subject: Subject) -> Finding | None:
    found = find_setters(subject, list_bad_seccomp)
    if found:
        return Finding(
            "seccompProfile",
            f"{found} must not set securityContext.seccompProfile.type to {quote_all(sorted(found.values))}",
        )
    missing = [
        container["name"]
        for container in subject.containers
        if read_security_context(container).get("seccompProfile") is None
    ]
    if not missing or subject.security.get("seccompProfile") is not None:
        return None
    return Finding(
        "seccompProfile",
        f'pod or {format_names("container", missing)} must set securityContext.seccompProfile.type to "RuntimeDefault" or'
        ' "Localhost"',
    )


def skip_on_windows(check: Check) -> Check:
    """Skips a check for Windows pods, because it applies to settings of Linux. This is the behavior since v1.25."""
    return lambda subject: None if subject.is_windows else check(subject)


RESTRICTED: Mapping[str, Versions] = {
    "allowPrivilegeEscalation": {8: check_privilege_escalation, 25: skip_on_windows(check_privilege_escalation)},
    "capabilities_restricted": {22: check_capabilities, 25: skip_on_windows(check_capabilities)},
    "procMount_restricted": {35: check_proc_mount},
    "restrictedVolumes": {0: check_volumes},
    "runAsNonRoot": {0: check_run_as_non_root, 35: _unless_user_namespace(check_run_as_non_root)},
    "runAsUser": {23: check_run_as_user, 35: _unless_user_namespace(check_run_as_user)},
    "seccompProfile_restricted": {19: check_seccomp, 25: skip_on_windows(check_seccomp)},
}

REPLACES: Mapping[str, str] = {
    "capabilities_restricted": "capabilities_baseline",
    "procMount_restricted": "procMount",
    "restrictedVolumes": "hostPathVolumes",
    "seccompProfile_restricted": "seccompProfile_baseline",
}
"""The check of the baseline that each stricter check replaces."""
