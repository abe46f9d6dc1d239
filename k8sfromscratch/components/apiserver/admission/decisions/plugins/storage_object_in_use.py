"""StorageObjectInUseProtection: adds a finalizer to claims, volumes and volume attributes classes.

The controllers pvc-protection, pv-protection and volumeattributesclass-protection remove it when the object is no
longer used (`components.controller_manager.decisions.volumes.storage_protection`).

Source: plugin/pkg/admission/storage/storageobjectinuseprotection.
"""

from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, VOLUME_ATTRIBUTES_CLASSES
from k8sfromscratch.api.volume_fields import PV_FINALIZER, PVC_FINALIZER, VAC_FINALIZER
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

_FINALIZERS = {
    PERSISTENT_VOLUME_CLAIMS: PVC_FINALIZER,
    PERSISTENT_VOLUMES: PV_FINALIZER,
    VOLUME_ATTRIBUTES_CLASSES: VAC_FINALIZER,
}


class StorageObjectInUseProtection(Plugin):
    name = "StorageObjectInUseProtection"
    resources = (PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, VOLUME_ATTRIBUTES_CLASSES)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        finalizer = _FINALIZERS.get(request.resource)
        if finalizer is None or not request.creates(request.resource):
            return
        assert request.obj is not None
        metadata = request.obj["metadata"]
        finalizers = metadata.get("finalizers") or []
        if finalizer not in finalizers:
            metadata["finalizers"] = [*finalizers, finalizer]
