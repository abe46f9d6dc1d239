"""DefaultStorageClass: sets the default class of a claim without a class.

`storageClassName: ""` disables dynamic provisioning and does not change.

Source: plugin/pkg/admission/storage/storageclass/setdefault.
"""

from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, STORAGE_CLASSES
from k8sfromscratch.api.volume_fields import DEFAULT_CLASS, has_class
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.newest_default import find_newest_default
from k8sfromscratch.core.view import View


class DefaultStorageClass(Plugin):
    name = "DefaultStorageClass"
    resources = (PERSISTENT_VOLUME_CLAIMS,)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if not request.creates(PERSISTENT_VOLUME_CLAIMS):
            return
        assert request.obj is not None
        spec = request.obj.setdefault("spec", {})
        if has_class(request.obj):
            return
        default = find_newest_default(view.list(STORAGE_CLASSES), DEFAULT_CLASS)
        if default is not None:
            spec["storageClassName"] = default["metadata"]["name"]
