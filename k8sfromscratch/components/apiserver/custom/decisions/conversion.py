"""Builds a ConversionReview, which asks a webhook to convert custom resources, and checks the webhook's response.

    build_review(...)      the body of the request
    read_response(...)     the converted objects, or the error BadConversion

A webhook cannot change kind, name, namespace and uid. Of the other metadata, it can change only labels and annotations.
All other metadata is copied from the original object.

Source: apiextensions-apiserver's pkg/apiserver/conversion/webhook_converter.go.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.metadata import validate_annotations, validate_labels

REVIEW_VERSIONS = ("v1", "v1beta1")
_GROUP = "apiextensions.k8s.io"
_CHANGEABLE = {"labels": validate_labels, "annotations": validate_annotations}
"""The parts of metadata that a webhook can change, with the functions that validate them."""


class BadConversion(ValueError):
    """The response of a conversion webhook is invalid. The message contains the kind of the objects and the reason."""


def build_review(version: str, uid: str, objects: Sequence[Object], wanted: str) -> Object:
    """Builds the request. `wanted` is the apiVersion into which the webhook must convert the objects."""
    request = {"uid": uid, "desiredAPIVersion": wanted, "objects": list(objects)}
    return {"kind": "ConversionReview", "apiVersion": f"{_GROUP}/{version}", "request": request}


def read_response(body: Any, version: str, uid: str, originals: Sequence[Object], wanted: str) -> list[Object]:
    """Returns the converted objects from the decoded body of a response. Raises BadConversion."""
    prefix = describe_conversion(originals[0])
    error, objects = _parse_response(body, version, uid)
    if error:
        raise BadConversion(f"{prefix} failed: {error}")
    if len(objects) != len(originals):
        raise BadConversion(f"{prefix} returned {len(objects)} objects, expected {len(originals)}")
    return [
        _restore_metadata(original, converted, wanted, index)
        for index, (original, converted) in enumerate(zip(originals, objects, strict=True))
    ]


def describe_conversion(obj: Object) -> str:
    """Returns the beginning of all messages: `conversion webhook for stable.example.com/v1, Kind=CronTab`."""
    return f"conversion webhook for {obj['apiVersion']}, Kind={obj['kind']}"


def _parse_response(body: Any, version: str, uid: str) -> tuple[str, list[Any]]:
    """Returns (error or "", converted objects). Responses in version v1beta1 need no kind and no uid."""
    fields: Mapping[str, Any] = body if isinstance(body, dict) else {}
    if version == "v1":
        got = fields.get("apiVersion") or "/", fields.get("kind") or ""
        if got != (f"{_GROUP}/v1", "ConversionReview"):
            return (f"expected webhook response of {_GROUP}/v1, Kind=ConversionReview, got {got[0]}, Kind={got[1]}"), []
    response = fields.get("response")
    if not isinstance(response, dict):
        return "no response provided", []
    if version == "v1" and response.get("uid") != uid:
        return f'expected response.uid="{uid}", got "{response.get("uid") or ""}"', []
    result = response.get("result")
    status = (result.get("status") or "") if isinstance(result, dict) else ""
    if status != "Success":
        message = result.get("message") if isinstance(result, dict) else ""
        return str(message or f"response.result.status was '{status}', not 'Success'"), []
    objects = response.get("convertedObjects") or []
    return ("", objects) if isinstance(objects, list) else ("response.convertedObjects is not a list", [])


def _restore_metadata(original: Object, converted: Any, wanted: str, index: int) -> Object:
    """Checks a converted object, and restores the metadata that a webhook cannot change."""
    prefix = describe_conversion(original)
    if not isinstance(converted, dict):
        raise BadConversion(f"{prefix} returned invalid object at index {index}: it is not an object")
    for key, what, expected in (("apiVersion", "groupVersion", wanted), ("kind", "kind", original["kind"])):
        if converted.get(key) != expected:
            reason = f"invalid {what} (expected {expected}, received {converted.get(key) or ''})"
            raise BadConversion(f"{prefix} returned invalid object at index {index}: {reason}")
    original_metadata, sent = original["metadata"], converted.get("metadata")
    if not isinstance(sent, dict):
        reason = (
            "missing metadata in converted object" if sent is None else "metadata of converted object is not an object"
        )
        raise BadConversion(f"{prefix} returned invalid metadata: {reason}")
    for key, what in (("name", "name"), ("namespace", "namespace"), ("uid", "UID")):
        before, after = original_metadata.get(key) or "", sent.get(key) or ""
        if before != after:
            raise BadConversion(f"{prefix} returned invalid object: must have the same {what}: {before} != {after}")
    metadata = {key: value for key, value in original_metadata.items() if key not in _CHANGEABLE}
    for key in _CHANGEABLE:
        if sent.get(key) is None:
            continue
        if error := _find_text_error(key, sent[key], original_metadata.get(key)):
            raise BadConversion(f"{prefix} returned invalid metadata: {error}")
        if sent[key]:
            metadata[key] = sent[key]
    return {**converted, "metadata": metadata}


def _find_text_error(key: str, texts: Any, before: Any) -> str:
    """Returns an error in the labels or annotations of a converted object, or "". Unchanged ones are not validated."""
    if not isinstance(texts, dict):
        return f"metadata.{key} of converted object is not an object"
    for name, text in texts.items():
        if not isinstance(text, str):
            return f"metadata.{key}[{name}] must be a string in converted object"
    causes = _CHANGEABLE[key](texts, f"metadata.{key}") if texts != before else []
    return ", ".join(f"{cause.field}: {cause.message}" for cause in causes)
