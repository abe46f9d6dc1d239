"""PersistentVolumeClaimResize: allows the expansion of a claim only if it is bound and its class allows expansion.

Source: plugin/pkg/admission/storage/persistentvolume/resize.
"""

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, STORAGE_CLASSES
from k8sfromscratch.api.volume_fields import storage_class_of
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View


class PersistentVolumeClaimResize(Plugin):
    name = "PersistentVolumeClaimResize"
    resources = (PERSISTENT_VOLUME_CLAIMS,)

    def validate(self, request: AdmissionRequest, view: View) -> None:
        new, old = request.obj, request.old
        if (
            request.resource != PERSISTENT_VOLUME_CLAIMS
            or request.operation != "UPDATE"
            or request.subresource
            or new is None
            or old is None
        ):
            return
        if parse_quantity(_read_size(new)) <= parse_quantity(_read_size(old)):
            return
        if status_of(old).get("phase") != "Bound":
            raise request.forbidden("Only bound persistent volume claims can be expanded")
        class_name, old_name = storage_class_of(new), storage_class_of(old)
        storage_class = view.get(STORAGE_CLASSES, class_name) if class_name and class_name == old_name else None
        if storage_class is None or not storage_class.get("allowVolumeExpansion"):
            raise request.forbidden(
                "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must"
                " support resize"
            )


def _read_size(claim: Object) -> str:
    requests = (spec_of(claim).get("resources") or {}).get("requests") or {}
    return str(requests.get("storage", "0"))
