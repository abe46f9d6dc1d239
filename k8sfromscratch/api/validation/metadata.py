"""Validates metadata: names, labels, annotations, owner references and finalizers.

Source: apimachinery's api/validation/objectmeta.go, ValidateObjectMeta in pkg/apis/core/validation.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation.field import (
    Check,
    check_immutable,
    check_not_negative,
    check_string,
    forbidden,
    invalid,
    required,
    too_long,
)

ANNOTATIONS_BYTES_MAX = 256 * 1024

_NAMES: Mapping[str, Check] = {
    "namespaces": names.check_dns_label,
    "services": names.check_dns_label,
    "statefulsets.apps": names.check_dns_label,
    "roles.rbac.authorization.k8s.io": names.check_path_segment,
    "rolebindings.rbac.authorization.k8s.io": names.check_path_segment,
    "clusterroles.rbac.authorization.k8s.io": names.check_path_segment,
    "clusterrolebindings.rbac.authorization.k8s.io": names.check_path_segment,
    "apiservices.apiregistration.k8s.io": names.check_path_segment,
    "clustertrustbundles.certificates.k8s.io": names.check_path_segment,
    "flowschemas.flowcontrol.apiserver.k8s.io": names.check_dns_subdomain,
    "ipaddresses.networking.k8s.io": names.check_canonical_ip_address,
}
"""The check for the names of each kind. Names of other kinds are DNS subdomains."""

STANDARD_FINALIZERS = frozenset({"kubernetes", "orphan", "foregroundDeletion"})
_FREE_FINALIZERS = frozenset({"admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io"})
"""API groups whose finalizers need no slash. Finalizers of custom resources need none either."""


def validate_metadata(resource: Resource, obj: Object, name_check: Check | None = None) -> list[Cause]:
    """Validates the metadata of a new object. `name_check` replaces the check for the names of the kind."""
    meta = metadata_of(obj)
    causes = _validate_name(name_check or _NAMES.get(resource.group_resource, names.check_dns_subdomain), meta)
    if resource.namespaced:
        namespace = meta.get("namespace") or ""
        causes += (
            check_string("metadata.namespace", namespace, names.check_dns_label)
            if namespace
            else [required("metadata.namespace")]
        )
    elif meta.get("namespace"):
        causes.append(forbidden("metadata.namespace", "not allowed on this type"))
    causes += check_not_negative(meta, "metadata", "generation")
    causes += _validate_mutable_fields(resource, meta)
    return causes


def validate_metadata_update(resource: Resource, new_obj: Object, old_obj: Object) -> list[Cause]:
    new, old = metadata_of(new_obj), metadata_of(old_obj)
    causes = _validate_mutable_fields(resource, new)
    for key in ("name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds"):
        causes += check_immutable(f"metadata.{key}", new.get(key), old.get(key))
    if new.get("generation", 0) < old.get("generation", 0):
        causes.append(invalid("metadata.generation", new.get("generation", 0), "must not be decremented"))
    if old.get("deletionTimestamp"):
        added = sorted(set(new.get("finalizers") or ()) - set(old.get("finalizers") or ()))
        if added:
            listed = ", ".join(f'"{finalizer}"' for finalizer in added)
            detail = (
                "no new finalizers can be added if the object is being deleted, found new finalizers"
                f" []string{{{listed}}}"
            )
            causes.append(forbidden("metadata.finalizers", detail))
    return causes


def _validate_name(check: Check, meta: Mapping[str, Any]) -> list[Cause]:
    causes: list[Cause] = []
    generate = meta.get("generateName") or ""
    if generate:
        # A prefix can end with a dash, because the apiserver appends random characters.
        whole = generate[:-2] + "a" if len(generate) > 1 and generate.endswith("-") else generate
        causes += [invalid("metadata.generateName", generate, message) for message in check(whole)]
    name = meta.get("name") or ""
    if not name:
        return [*causes, required("metadata.name", "name or generateName is required")]
    return causes + check_string("metadata.name", name, check)


def _validate_mutable_fields(resource: Resource, meta: Mapping[str, Any]) -> list[Cause]:
    causes = validate_labels(meta.get("labels"), "metadata.labels") + validate_annotations(
        meta.get("annotations"), "metadata.annotations"
    )
    needs_slash = not (resource.custom or resource.group in _FREE_FINALIZERS)
    return (
        causes
        + _validate_owners(meta.get("ownerReferences") or ())
        + _validate_finalizers(meta.get("finalizers") or (), needs_slash=needs_slash)
    )


def validate_labels(labels: Mapping[str, str] | None, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for key, value in (labels or {}).items():
        causes += check_string(path, key, names.check_qualified_name) + check_string(
            path, value, names.check_label_value
        )
    return causes


def validate_annotations(annotations: Mapping[str, str] | None, path: str) -> list[Cause]:
    causes: list[Cause] = []
    size = 0
    for key, value in (annotations or {}).items():
        causes += [invalid(path, key, message) for message in names.check_qualified_name(key.lower())]
        size += len(key.encode()) + len(value.encode())
    if size > ANNOTATIONS_BYTES_MAX:
        causes.append(too_long(path, ANNOTATIONS_BYTES_MAX))
    return causes


def _validate_owners(references: Any) -> list[Cause]:
    path = "metadata.ownerReferences"
    causes: list[Cause] = []
    controllers: list[str] = []
    for reference in references:
        version = reference.get("apiVersion", "").split("/", 1)[-1]
        if not version or "/" in version:
            causes.append(invalid(f"{path}.apiVersion", reference.get("apiVersion", ""), "version must not be empty"))
        causes += [
            invalid(f"{path}.{key}", "", "must not be empty")
            for key in ("kind", "name", "uid")
            if not reference.get(key)
        ]
        if (reference.get("apiVersion"), reference.get("kind")) == ("v1", "Event"):
            causes.append(invalid(path, reference, "/v1, Kind=Event is disallowed from being an owner"))
        if reference.get("controller"):
            controllers.append(f"{reference.get('kind', '')}/{reference.get('name', '')}")
    if len(controllers) > 1:
        detail = (
            f'Only one reference can have Controller set to true. Found "true" in references for {controllers[0]} and'
            f" {controllers[1]}"
        )
        causes.append(invalid(path, list(references), detail))
    return causes


def _validate_finalizers(finalizers: Any, *, needs_slash: bool) -> list[Cause]:
    path = "metadata.finalizers"
    causes: list[Cause] = []
    for index, finalizer in enumerate(finalizers):
        causes += check_string(path, finalizer, names.check_qualified_name)
        if needs_slash and "/" not in finalizer and finalizer not in STANDARD_FINALIZERS:
            causes.append(
                invalid(
                    f"{path}[{index}]", finalizer, "name is neither a standard finalizer name nor is it fully qualified"
                )
            )
    if {"orphan", "foregroundDeletion"} <= set(finalizers):
        causes.append(invalid(path, list(finalizers), "finalizer orphan and foregroundDeletion cannot be both set"))
    return causes
