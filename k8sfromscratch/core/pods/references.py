"""Lists the objects that a pod refers to: secrets, config maps, claims and its service account."""

from collections.abc import Iterator

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.pods.static_pods import is_mirror_pod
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
    for kind in CONTAINER_FIELDS:
        for container in spec.get(kind) or ():
            yield from _list_container_references(container, namespace)
    for volume in spec.get("volumes") or ():
        yield from _list_volume_references(volume, namespace, pod)
    for claim in spec.get("resourceClaims") or ():
        if name := claim.get("resourceClaimName"):
            yield "resourceclaims", namespace, name
    status = status_of(pod)
    for claim in (*(status.get("resourceClaimStatuses") or ()), status.get("extendedResourceClaimStatus") or {}):
        if name := claim.get("resourceClaimName"):
            yield "resourceclaims", namespace, name


def _list_container_references(container: Object, namespace: str) -> Iterator[Ref]:
    for source in container.get("envFrom") or ():
        if "secretRef" in source:
            yield "secrets", namespace, source["secretRef"].get("name", "")
        if "configMapRef" in source:
            yield "configmaps", namespace, source["configMapRef"].get("name", "")
    for variable in container.get("env") or ():
        source = variable.get("valueFrom") or {}
        if "secretKeyRef" in source:
            yield "secrets", namespace, source["secretKeyRef"].get("name", "")
        if "configMapKeyRef" in source:
            yield "configmaps", namespace, source["configMapKeyRef"].get("name", "")


def _list_volume_references(volume: Object, namespace: str, pod: Object) -> Iterator[Ref]:
    if "configMap" in volume:
        yield "configmaps", namespace, volume["configMap"].get("name", "")
    if "persistentVolumeClaim" in volume:
        yield "persistentvolumeclaims", namespace, volume["persistentVolumeClaim"].get("claimName", "")
    if "ephemeral" in volume:
        yield "persistentvolumeclaims", namespace, ephemeral_claim_name(pod, volume)
    for source in (volume.get("projected") or {}).get("sources") or ():
        if "secret" in source:
            yield "secrets", namespace, source["secret"].get("name", "")
        if "configMap" in source:
            yield "configmaps", namespace, source["configMap"].get("name", "")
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
