"""AlwaysPullImages: sets the pull policy Always, so that the registry checks the credentials of each container.

Without this plugin, pods can use private images that are already on the node.

Source: plugin/pkg/admission/alwayspullimages/admission.go.
"""

from collections.abc import Iterator
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.view import View

_ALWAYS = "Always"


class AlwaysPullImages(Plugin):
    name = "AlwaysPullImages"
    resources = (PODS,)
    is_thread_safe = True

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if _is_ignored(request):
            return
        for _, holder, field in _list_pull_policies(request.obj):
            holder[field] = _ALWAYS

    def validate(self, request: AdmissionRequest, view: View) -> None:
        """Rejects other pull policies, which a webhook can set after `mutate`."""
        if _is_ignored(request):
            return
        for path, holder, field in _list_pull_policies(request.obj):
            if holder.get(field) != _ALWAYS:
                raise request.forbidden(
                    f'{path}.{field}: Unsupported value: "{holder.get(field, "")}": supported values: "{_ALWAYS}"'
                )


def _is_ignored(request: AdmissionRequest) -> bool:
    """Returns whether the plugin ignores the request.

    An update without a new image is ignored, because the pull policy of an existing pod cannot change.
    """
    if (
        request.resource != PODS
        or request.subresource
        or request.obj is None
        or request.operation not in ("CREATE", "UPDATE")
    ):
        return True
    return request.old is not None and _list_images(request.obj) <= _list_images(request.old)


def _list_images(pod: Object) -> set[str]:
    spec = pod["spec"]
    images = {container.get("image", "") for kind in CONTAINER_FIELDS for container in spec.get(kind) or ()}
    return images | {
        volume["image"].get("reference", "") for volume in spec.get("volumes") or () if volume.get("image")
    }


def _list_pull_policies(pod: Object | None) -> Iterator[tuple[str, dict[str, Any], str]]:
    """Yields the path of each pull policy, the object that contains it, and its field."""
    spec = pod["spec"] if pod is not None else {}
    for kind in CONTAINER_FIELDS:
        for index, container in enumerate(spec.get(kind) or ()):
            yield f"spec.{kind}[{index}]", container, "imagePullPolicy"
    for index, volume in enumerate(spec.get("volumes") or ()):
        if volume.get("image"):
            yield f"spec.volumes[{index}].image", volume["image"], "pullPolicy"
