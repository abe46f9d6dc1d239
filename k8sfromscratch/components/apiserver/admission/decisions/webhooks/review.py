"""Builds an AdmissionReview for a webhook, and reads the webhook's response.

    build_review(...)      the body of the request
    read_verdict(...)      Verdict(denial, patch, warnings), or the error InvalidResponse

The error for the client contains the webhook's code and reason, after our text (`admission webhook "x" denied the
request: …`).

Source: apiserver/pkg/admission/plugin/webhook/request, errors.
"""

import base64
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import UserInfo

_GROUP = "admission.k8s.io"
_SHOWN_CHARS_MAX = 256
"""Limit for values from a response in error messages."""


class InvalidResponse(ValueError):
    """The response of a webhook is invalid. The message contains the reason."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The decision of a webhook. `patch` contains the decoded operations. `denial` is the error for the client."""

    denial: errors.ApiError | None = None
    patch: tuple[Object, ...] = ()
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ReviewObjects:
    """The objects of a request in the version that a webhook or a policy receives."""

    resource: Resource
    kind: Object
    obj: Object | None
    old: Object | None


def build_review(
    version: str, uid: str, request: AdmissionRequest, shown: ReviewObjects, requested_kind: Object
) -> Object:
    requested = request.requested or request.resource
    fields: Object = {
        "uid": uid,
        "kind": shown.kind,
        "resource": _format_resource(shown.resource),
        "requestKind": requested_kind,
        "requestResource": _format_resource(requested),
        "operation": request.operation,
        "userInfo": build_user_info(request.user),
        "object": shown.obj,
        "oldObject": shown.old,
        "dryRun": request.dry_run,
        "options": request.options() or None,
    }
    for key, value in (
        ("subResource", request.subresource),
        ("requestSubResource", request.subresource),
        ("name", request.name),
    ):
        if value:
            fields[key] = value
    if request.namespace:
        fields["namespace"] = request.namespace
    return {"kind": "AdmissionReview", "apiVersion": f"{_GROUP}/{version}", "request": fields}


def build_condition_values(request: AdmissionRequest, shown: ReviewObjects, requested_kind: Object) -> Object:
    """Returns the variables of match conditions. In `request`, missing strings are empty."""
    fields = build_review("v1", "", request, shown, requested_kind)["request"]
    other_fields = {key: value for key, value in fields.items() if key not in ("object", "oldObject", "uid")}
    texts = dict.fromkeys(("subResource", "requestSubResource", "name", "namespace"), "")
    return {"object": shown.obj, "oldObject": shown.old, "request": {**texts, **other_fields}}


def read_kind(obj: Object) -> Object:
    """Returns the {group, version, kind} of an object."""
    group, slash, version = str(obj.get("apiVersion", "")).rpartition("/")
    return {"group": group if slash else "", "version": version, "kind": obj.get("kind", "")}


def build_user_info(user: UserInfo) -> Object:
    fields: Object = {"username": user.name, "groups": list(user.groups)}
    if user.uid:
        fields["uid"] = user.uid
    if user.extra:
        fields["extra"] = {key: list(values) for key, values in user.extra.items()}
    return fields


def _format_resource(resource: Resource) -> Object:
    return {"group": resource.group, "version": resource.version, "resource": resource.plural}


def read_verdict(body: Any, version: str, uid: str, name: str, *, mutating: bool) -> Verdict:
    """Reads the decoded body of a webhook's response. Raises InvalidResponse."""
    response = body.get("response") if isinstance(body, dict) else None
    if not isinstance(response, dict):
        raise InvalidResponse("webhook response was absent")
    if version == "v1":
        if response.get("uid") != uid:
            raise InvalidResponse(f'expected response.uid="{uid}", got "{_truncate(response.get("uid"))}"')
        received = body.get("apiVersion"), body.get("kind")
        if received != (f"{_GROUP}/v1", "AdmissionReview"):
            wanted = f"{_GROUP}/v1, Kind=AdmissionReview"
            raise InvalidResponse(
                f"expected webhook response of {wanted}, got {_truncate(received[0] or '/')}, Kind={_truncate(received[1])}"
            )
    allowed = response.get("allowed")
    if not isinstance(allowed, bool | None):
        raise InvalidResponse("response.allowed is not a boolean")
    warnings = response.get("warnings") or []
    if not isinstance(warnings, list) or not all(isinstance(text, str | None) for text in warnings):
        raise InvalidResponse("response.warnings is not a list of strings")
    warning_texts = tuple(filter(None, warnings))
    patch = _read_patch(response, version, mutating)
    if not allowed:
        return Verdict(_build_denial(response.get("status"), name), (), warning_texts)
    return Verdict(None, _parse_patch(patch), warning_texts)


def _read_patch(response: Object, version: str, mutating: bool) -> bytes:
    text, kind = response.get("patch"), response.get("patchType")
    if not mutating:
        if version == "v1" and (text or kind is not None):
            raise InvalidResponse(f"validating webhook may not return response.{'patch' if text else 'patchType'}")
        return b""
    if not text:
        if kind is not None and version == "v1":
            raise InvalidResponse("webhook returned response.patchType but not response.patch")
        return b""
    if kind is None and version == "v1":
        raise InvalidResponse("webhook returned response.patch but not response.patchType")
    if kind not in (None, "JSONPatch"):
        raise InvalidResponse(f'unsupported patch type "{_truncate(kind)}"')
    try:
        return _decode_bytes(text)
    except (ValueError, TypeError) as error:
        raise InvalidResponse(f"response.patch is not base64-encoded JSON: {error}") from error


def _decode_bytes(value: Any) -> bytes:
    """Go reads bytes from base64 in any number of lines, and from a list of numbers. Raises ValueError, TypeError."""
    if isinstance(value, list):
        return bytes(value)
    if not isinstance(value, str):
        raise TypeError("it is not a string")
    return base64.b64decode(value.replace("\r", "").replace("\n", ""), validate=True)


def _parse_patch(patch: bytes) -> tuple[Object, ...]:
    try:
        operations = orjson.loads(patch or b"null")
    except ValueError as error:
        raise InvalidResponse(f"response.patch is not base64-encoded JSON: {error}") from error
    if operations is None:  # Go encodes a list without elements as null
        return ()
    if not isinstance(operations, list):
        raise InvalidResponse("response.patch is not a list of operations")
    return tuple(operations)


def _build_denial(status: Any, name: str) -> errors.ApiError:
    fields: Mapping[str, Any] = status if isinstance(status, dict) else {}
    code, reason, message = fields.get("code"), fields.get("reason"), fields.get("message")
    message_text = f'admission webhook "{name}" denied the request'
    if message and isinstance(message, str):
        message_text = f"{message_text}: {message}"
    elif reason and isinstance(reason, str):
        message_text = f"{message_text}: {reason}"
    else:
        message_text = f"{message_text} without explanation"
    details = fields.get("details")
    # The code must be an error code of HTTP.
    status_code = code if isinstance(code, int) and not isinstance(code, bool) and 400 <= code <= 599 else 400
    return errors.ApiError(
        message_text,
        details=details if isinstance(details, dict) else None,
        code=status_code,
        reason=reason if isinstance(reason, str) else "",
    )


def build_dry_run_error(webhook: str) -> errors.ApiError:
    return errors.BadRequest(f'admission webhook "{webhook}" does not support dry run')


def _truncate(value: Any) -> str:
    return str("" if value is None else value)[:_SHOWN_CHARS_MAX]
