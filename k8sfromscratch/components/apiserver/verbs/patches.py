"""Decodes the patch of a PATCH request. The content type defines its format: JSON, merge or strategic merge patch."""

from collections.abc import Callable
from typing import Any

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.null_fields import with_nulls
from k8sfromscratch.components.apiserver.requests import negotiation
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.verbs.object_decoder import SCALE
from k8sfromscratch.core.patch.json_patch import apply_json_patch
from k8sfromscratch.core.patch.merge_patch import apply_merge_patch
from k8sfromscratch.core.patch.strategic import apply_strategic_patch

JSON_PATCH = "application/json-patch+json"
MERGE_PATCH = "application/merge-patch+json"
STRATEGIC_PATCH = "application/strategic-merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"

Patcher = Callable[[Object], Object]


def build_patcher(call: Call) -> Patcher:
    """Returns a function that applies the request's patch to an object. Raises UnsupportedMediaType, BadRequest."""
    kind = negotiation.read_media_type(call.request)
    # The schema of a custom resource has no merge keys, which a strategic merge patch needs.
    known = (JSON_PATCH, MERGE_PATCH) if call.served.custom is not None else (JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH)
    if kind not in known:
        supported = ", ".join((*known, APPLY_PATCH))
        raise errors.UnsupportedMediaType(
            f"the body of the request was in an unknown format - accepted media types include: {supported}"
        )
    patch = negotiation.decode_json(call.request.body)
    if kind == JSON_PATCH:
        return lambda obj: _check_object(apply_json_patch(with_nulls(obj), patch))
    if kind == MERGE_PATCH:
        return lambda obj: apply_merge_patch(obj, patch)
    kind_schema = schema.field_schema(SCALE if call.info.subresource == "scale" else call.served.resource)

    def strategic(obj: Object) -> Object:
        # The path of the request determines the kind. A kind in the patch is ignored.
        return {**apply_strategic_patch(obj, patch, kind_schema), "apiVersion": obj["apiVersion"], "kind": obj["kind"]}

    return strategic


def _check_object(value: Any) -> Object:
    if not isinstance(value, dict):
        raise errors.BadRequest("the result of the patch is not an object")
    return value
