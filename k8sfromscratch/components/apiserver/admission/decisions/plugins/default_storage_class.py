"""DefaultStorageClass: sets the default class of a claim without a class.

`storageClassName: ""` disables dynamic provisioning and does not change. Unlike upstream, a claim for several nodes
gets the class `shared` if the default class is local-path.

Source: plugin/pkg/admission/storage/storageclass/setdefault.
"""

from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, STORAGE_CLASSES
from k8sfromscratch.api.volume_fields import has_class
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View
from k8sfromscratch.core.volumes.shared import find_default_class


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
        default = find_default_class(request.obj, view.list(STORAGE_CLASSES))
        if default is not None:
            spec["storageClassName"] = default["metadata"]["name"]
