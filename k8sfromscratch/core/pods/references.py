"""Lists the objects that a pod refers to: secrets, config maps, claims and its service account."""

from collections.abc import Iterator

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.pods.static_pods import is_mirror_pod
from k8sfromscratch.api.registry import CONFIG_MAPS, SECRETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.volume_fields import ephemeral_claim_name

Ref = tuple[str, str, str]
"""(plural, namespace, name)."""


def list_pod_references(pod: Object) -> Iterator[Ref]:
    """Yields the objects that a pod refers to.

    A mirror pod has none, because its kubelet could otherwise get rights by creating it.
    """
    if is_mirror_pod(pod):
        return
    namespace, spec = pod["metadata"].get("namespace") or "", spec_of(pod)
    if account := spec.get("serviceAccountName"):
        yield "serviceaccounts", namespace, account
    for secret in spec.get("imagePullSecrets") or ():
        yield "secrets", namespace, secret.get("name", "")
    for resource, reference, field in list_config_references(spec):
        yield resource.plural, namespace, reference.get(field, "")
    for volume in spec.get("volumes") or ():
        yield from _list_volume_references(volume, namespace, pod)
    for claim in spec.get("resourceClaims") or ():
        if name := claim.get("resourceClaimName"):
            yield "resourceclaims", namespace, name
    status = status_of(pod)
    for claim in (*(status.get("resourceClaimStatuses") or ()), status.get("extendedResourceClaimStatus") or {}):
        if name := claim.get("resourceClaimName"):
            yield "resourceclaims", namespace, name


def list_config_references(spec: Object) -> Iterator[tuple[Resource, Object, str]]:
    """Yields the ConfigMaps and Secrets that the containers of a pod's spec read as variables or files.

    Each result is the resource, the part of the spec that refers to the object, and the field with its name.
    """
    for kind in CONTAINER_FIELDS:
        for container in spec.get(kind) or ():
            for source in container.get("envFrom") or ():
                yield from _select(source, "configMapRef", "secretRef")
            for variable in container.get("env") or ():
                yield from _select(variable.get("valueFrom") or {}, "configMapKeyRef", "secretKeyRef")
    for volume in spec.get("volumes") or ():
        yield from _select(volume, "configMap", "secret", "secretName")
        for source in (volume.get("projected") or {}).get("sources") or ():
            yield from _select(source, "configMap", "secret")


def _select(
    source: Object, config_map: str, secret: str, secret_field: str = "name"
) -> Iterator[tuple[Resource, Object, str]]:
    if config_map in source:
        yield CONFIG_MAPS, source[config_map], "name"
    if secret in source:
        yield SECRETS, source[secret], secret_field


def _list_volume_references(volume: Object, namespace: str, pod: Object) -> Iterator[Ref]:
    if "persistentVolumeClaim" in volume:
        yield "persistentvolumeclaims", namespace, volume["persistentVolumeClaim"].get("claimName", "")
    if "ephemeral" in volume:
        yield "persistentvolumeclaims", namespace, ephemeral_claim_name(pod, volume)
    if "secret" not in volume:
        yield from list_volume_secrets(volume, namespace)


def list_volume_secrets(volume: Object, namespace: str) -> Iterator[Ref]:
    """Yields the secrets of a volume.

    Each type of volume refers to them as `secretName` or in a field that ends with `secretRef`.
    """
    for source in volume.values():
        if not isinstance(source, dict):
            continue
        if name := source.get("secretName"):
            yield "secrets", source.get("secretNamespace") or namespace, name
        for field, value in source.items():
            if field.lower().endswith("secretref") and isinstance(value, dict) and value.get("name"):
                yield "secrets", value.get("namespace") or namespace, value["name"]
