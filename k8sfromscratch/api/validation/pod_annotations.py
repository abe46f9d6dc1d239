"""Validates the annotations that select a pod's AppArmor and seccomp profiles. The kubelet ignores an invalid one.

Source: ValidatePodSpecificAnnotations, ValidatePodSpecificAnnotationUpdates in pkg/apis/core/validation.
"""

from k8sfromscratch.api.annotations import APP_ARMOR_PREFIX, SECCOMP_CONTAINER_PREFIX, SECCOMP_POD
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.validation.field import forbidden, invalid, validate_descending_path

_LOCAL_PROFILE = "localhost/"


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
