"""Validates the security contexts of pods and containers: users, groups, sysctls, seccomp, AppArmor and privileges.

Annotations can also select the profiles of seccomp and AppArmor. The kubelet would ignore an invalid one.

Source: validatePodSecurityContext, ValidateSecurityContext and ValidatePodSpecificAnnotations in pkg/apis/core/validation.
"""

import re
from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.annotations import APP_ARMOR_PREFIX, SECCOMP_CONTAINER_PREFIX, SECCOMP_POD
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.validation.field import (
    check_enum,
    check_optional_enum,
    check_optional_string,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    required,
    validate_descending_path,
)

ID_MAX = 2**31 - 1

_ID_RANGE = f"must be between 0 and {ID_MAX}, inclusive"
_SYSCTL_LENGTH_MAX = 253
_SYSCTL_SEGMENT = "[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
# The kernel accepts net.ipv4.x and net/ipv4/x.
_SYSCTL = re.compile(rf"({_SYSCTL_SEGMENT}[./])*{_SYSCTL_SEGMENT}")
_IPC_SYSCTLS = ("kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue.")
_WINDOWS_USER_LENGTH_MAX = 104
_NOT_IN_WINDOWS_USER = '"/\\:;|=,+*?<>@[]'
_PROFILES = ("Localhost", "RuntimeDefault", "Unconfined")
_LOCAL_PROFILE = "localhost/"


def validate_pod_security(spec: Object, path: str) -> list[Cause]:
    context = spec.get("securityContext") or {}
    at = f"{path}.securityContext"
    causes = _validate_ids(context, at)
    for index, group in enumerate(context.get("supplementalGroups") or ()):
        if not 0 <= group <= ID_MAX:
            causes.append(invalid(f"{at}.supplementalGroups[{index}]", group, _ID_RANGE))
    if spec.get("hostPID") and spec.get("shareProcessNamespace"):
        causes.append(
            invalid(f"{at}.shareProcessNamespace", True, "ShareProcessNamespace and HostPID cannot both be enabled")
        )
    for at_sysctl, sysctl in iterate_items(context, "sysctls", at):
        name = sysctl.get("name", "")
        if not name:
            causes.append(required(f"{at_sysctl}.name"))
        elif len(name) > _SYSCTL_LENGTH_MAX or _SYSCTL.fullmatch(name) is None:
            form = rf"({_SYSCTL_SEGMENT}[\./])*{_SYSCTL_SEGMENT}"
            causes.append(
                invalid(
                    f"{at_sysctl}.name",
                    name,
                    f"must have at most {_SYSCTL_LENGTH_MAX} characters and match regex {form}",
                )
            )
        else:
            causes += _check_sysctl_namespace(name, f"{at_sysctl}.name", spec)
    causes += find_duplicates(
        (f"{at_sysctl}.name", sysctl.get("name", "")) for at_sysctl, sysctl in iterate_items(context, "sysctls", at)
    )
    causes += check_optional_enum(
        f"{at}.fsGroupChangePolicy", context.get("fsGroupChangePolicy"), ("Always", "OnRootMismatch")
    )
    causes += check_optional_enum(
        f"{at}.supplementalGroupsPolicy", context.get("supplementalGroupsPolicy"), ("Merge", "Strict")
    )
    causes += check_optional_enum(
        f"{at}.seLinuxChangePolicy", context.get("seLinuxChangePolicy"), ("MountOption", "Recursive")
    )
    causes += _validate_user_namespace(spec, path)
    return (
        causes
        + _validate_profiles(context, at)
        + _validate_windows(context.get("windowsOptions") or {}, f"{at}.windowsOptions")
    )


def _check_sysctl_namespace(name: str, path: str, spec: Object) -> list[Cause]:
    """Rejects a sysctl that would change the node, because the pod shares the sysctl's namespace with it."""
    return [
        invalid(path, name, f"may not be specified when '{key}' is true")
        for key, prefixes in (("hostNetwork", ("net.",)), ("hostIPC", _IPC_SYSCTLS))
        if spec.get(key) and name.replace("/", ".").startswith(prefixes)
    ]


def _validate_user_namespace(spec: Object, path: str) -> list[Cause]:
    """An unmasked /proc is safe only in a user namespace. Devices are not available in one."""
    causes = []
    for key in CONTAINER_FIELDS:
        for at, container in iterate_items(spec, key, path):
            if spec.get("hostUsers") is False:
                if container.get("volumeDevices"):
                    causes.append(forbidden(f"{at}.volumeDevices", "when `hostUsers` is false"))
            elif (container.get("securityContext") or {}).get("procMount") == "Unmasked":
                detail = "`hostUsers` must be false to use `Unmasked`"
                causes.append(invalid(f"{at}.securityContext.procMount", "Unmasked", detail))
    return causes


def validate_container_security(context: Object, path: str) -> list[Cause]:
    causes = _validate_ids(context, path) + _validate_profiles(context, path)
    if context.get("privileged") and context.get("allowPrivilegeEscalation") is False:
        causes.append(invalid(path, context, "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"))
    # In all other places, the name of this capability is SYS_ADMIN. Upstream's rule checks only CAP_SYS_ADMIN.
    if context.get("allowPrivilegeEscalation") is False and "CAP_SYS_ADMIN" in (
        (context.get("capabilities") or {}).get("add") or ()
    ):
        causes.append(
            invalid(
                path, context, "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN"
            )
        )
    causes += check_optional_enum(f"{path}.procMount", context.get("procMount"), ("Default", "Unmasked"))
    return causes + _validate_windows(context.get("windowsOptions") or {}, f"{path}.windowsOptions")


def _validate_ids(context: Mapping[str, Any], path: str) -> list[Cause]:
    return [
        invalid(f"{path}.{key}", context[key], _ID_RANGE)
        for key in ("runAsUser", "runAsGroup", "fsGroup")
        if not 0 <= context.get(key, 0) <= ID_MAX
    ]


def _validate_profiles(context: Mapping[str, Any], path: str) -> list[Cause]:
    causes: list[Cause] = []
    for key, profile_name in (("seccompProfile", "seccomp"), ("appArmorProfile", "AppArmor")):
        profile = context.get(key)
        if profile is None:
            continue
        at, kind, file = f"{path}.{key}", profile.get("type", ""), profile.get("localhostProfile")
        if not kind:
            causes.append(required(f"{at}.type", f"type is required when {key} is set"))
            continue
        causes += check_enum(f"{at}.type", kind, _PROFILES)
        if kind == "Localhost" and not file:
            causes.append(required(f"{at}.localhostProfile", f"must be set when {profile_name} type is Localhost"))
        elif kind != "Localhost" and file is not None:
            causes.append(
                invalid(f"{at}.localhostProfile", profile, f"can only be set when {profile_name} type is Localhost")
            )
        elif file and key == "seccompProfile":
            causes += validate_descending_path(f"{at}.localhostProfile", file)
        elif file and file != file.strip():
            causes.append(invalid(f"{at}.localhostProfile", file, "must not be padded with whitespace"))
    return causes


def _validate_windows(options: Mapping[str, Any], path: str) -> list[Cause]:
    name, user = options.get("gmsaCredentialSpecName"), options.get("runAsUserName")
    causes = check_optional_string(f"{path}.gmsaCredentialSpecName", name, names.check_dns_subdomain)
    return causes + check_optional_string(f"{path}.runAsUserName", user, _check_windows_user)


def _check_windows_user(value: str) -> list[str]:
    """Checks the user in `USER` or `DOMAIN\\USER`."""
    user = value.split("\\", 1)[-1]
    if not value:
        return ["runAsUserName cannot be an empty string"]
    if not user:
        return ["runAsUserName's User cannot be empty"]
    if len(user) > _WINDOWS_USER_LENGTH_MAX:
        return [f"runAsUserName's User length must not be longer than {_WINDOWS_USER_LENGTH_MAX} characters"]
    if not set(user).isdisjoint(_NOT_IN_WINDOWS_USER):
        return [f"runAsUserName's User cannot contain the following characters: {_NOT_IN_WINDOWS_USER}"]
    return []


def validate_profile_annotations(pod: Object, path: str) -> list[Cause]:
    """Checks a new pod or a template. `path` is that of its annotations."""
    causes: list[Cause] = []
    for key, profile in annotations_of(pod).items():
        if key.startswith(APP_ARMOR_PREFIX):
            causes += _validate_app_armor(spec_of(pod), key, profile, f"{path}[{key}]")
        else:
            causes += _validate_seccomp(key, profile, path)
    return causes


def validate_profile_annotations_update(new: Object, old: Object) -> list[Cause]:
    """Checks only what has changed, so that a stored pod with an invalid annotation can still lose its finalizers."""
    after, before = annotations_of(new), annotations_of(old)
    causes: list[Cause] = []
    for key in before | after:
        if after.get(key) == before.get(key):
            continue
        if key.startswith(APP_ARMOR_PREFIX):
            change = "remove or update" if key in before else "add"
            causes.append(forbidden(f"metadata.annotations[{key}]", f"may not {change} AppArmor annotations"))
        elif key in after:
            causes += _validate_seccomp(key, after[key], "metadata.annotations")
    return causes


def _validate_app_armor(spec: Object, key: str, profile: str, path: str) -> list[Cause]:
    causes: list[Cause] = []
    name = key.removeprefix(APP_ARMOR_PREFIX)
    lists = (spec.get(field) or () for field in CONTAINER_FIELDS)
    if not any(container.get("name") == name for containers in lists for container in containers):
        causes.append(invalid(path, name, "container not found"))
    if profile not in ("", "runtime/default", "unconfined") and not profile.startswith(_LOCAL_PROFILE):
        causes.append(invalid(path, profile, f'invalid AppArmor profile name: "{profile}"'))
    return causes


def _validate_seccomp(key: str, profile: str, path: str) -> list[Cause]:
    """Accepts any annotation that is not about seccomp."""
    if key != SECCOMP_POD and not key.startswith(SECCOMP_CONTAINER_PREFIX):
        return []
    if profile.startswith(_LOCAL_PROFILE):
        return validate_descending_path(f"{path}.{key}", profile.removeprefix(_LOCAL_PROFILE))
    if profile in ("runtime/default", "docker/default", "unconfined"):
        return []
    return [invalid(f"{path}.{key}", profile, "must be a valid seccomp profile")]
