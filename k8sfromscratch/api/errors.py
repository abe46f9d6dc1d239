"""Defines the errors of the API. The apiserver raises them, and the client raises the same ones for its responses.

    ApiError                     any `Status` with status Failure; carries code, reason, message, details
    ├── BadRequest 400           ├── NotFound 404           ├── Gone 410 (reason Expired: the resourceVersion is too old)
    ├── Unauthorized 401         ├── MethodNotAllowed 405   ├── RequestEntityTooLarge 413
    ├── Forbidden 403            ├── NotAcceptable 406      ├── UnsupportedMediaType 415
    ├── AlreadyExists 409        ├── Conflict 409           ├── Invalid 422 (causes: one per field)
    └── TooManyRequests 429      └── InternalError 500      └── ServiceUnavailable 503, Timeout 504

Source: apimachinery's metav1.Status, StatusReason and StatusCause.
"""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar

from k8sfromscratch.common.records import record

CAUSES_MAX, CAUSES_CHARS_MAX = 1000, 256 * 1024
"""An error lists no further causes after so many, or after this length. A body can have a million invalid fields."""


@record
class Cause:
    """An invalid field.

    `field` is its path, for example `spec.containers[0].image`. `reason` is upstream's CauseType: FieldValueRequired,
    FieldValueInvalid, FieldValueDuplicate, FieldValueNotSupported, FieldValueForbidden and others.
    """

    reason: str
    message: str
    field: str


class ApiError(Exception):
    """An error that the apiserver has returned, with the attributes `http_code`, `message` and `details`."""

    code: ClassVar[int] = 500
    reason: ClassVar[str] = "InternalError"

    def __init__(
        self,
        message: str,
        *,
        details: Mapping[str, Any] | None = None,
        code: int | None = None,
        reason: str | None = None,
        retry_after_s: int | None = None,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.details = dict(details or {})
        self._has_details = details is not None
        self.http_code = code if code is not None else self.code
        self.status_reason = reason if reason is not None else self.reason
        self.retry_after_s = retry_after_s
        if retry_after_s is not None:
            self.details["retryAfterSeconds"] = retry_after_s

    def status(self) -> dict[str, Any]:
        """Returns the metav1.Status that the apiserver sends to the client."""
        body: dict[str, Any] = {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
        }
        if self.status_reason:
            body["reason"] = self.status_reason
        if self.details or self._has_details:
            body["details"] = self.details
        body["code"] = self.http_code
        return body


class BadRequest(ApiError):
    """400: the request is malformed, or a webhook has denied it without a code."""

    code, reason = 400, "BadRequest"


class Unauthorized(ApiError):
    """401: the credentials are missing or invalid."""

    code, reason = 401, "Unauthorized"


class Forbidden(ApiError):
    """403: the user lacks a right, or an admission plugin has rejected the request."""

    code, reason = 403, "Forbidden"


class NotFound(ApiError):
    """404: the object does not exist."""

    code, reason = 404, "NotFound"


class MethodNotAllowed(ApiError):
    """405: the resource does not support the verb."""

    code, reason = 405, "MethodNotAllowed"


class NotAcceptable(ApiError):
    code, reason = 406, "NotAcceptable"


class AlreadyExists(ApiError):
    """409: an object with this name exists."""

    code, reason = 409, "AlreadyExists"


class Conflict(ApiError):
    """409: the object has changed since the client has read it."""

    code, reason = 409, "Conflict"


class Gone(ApiError):
    """A client that lists in pages can continue with `next_page`, a token for a present revision."""

    code, reason = 410, "Expired"
    next_page = ""

    def status(self) -> dict[str, Any]:
        metadata = {"continue": self.next_page} if self.next_page else {}
        return {**super().status(), "metadata": metadata}


class RequestEntityTooLarge(ApiError):
    """413: the request or the object exceeds a size limit."""

    code, reason = 413, "RequestEntityTooLarge"


class UnsupportedMediaType(ApiError):
    """415: the resource does not support the format, for example a strategic merge patch."""

    code, reason = 415, "UnsupportedMediaType"


class Invalid(ApiError):
    """422: fields have invalid values. `details["causes"]` lists them."""

    code, reason = 422, "Invalid"


class TooManyRequests(ApiError):
    """429: the client must wait and try again."""

    code, reason = 429, "TooManyRequests"


class InternalError(ApiError):
    """500: the apiserver has failed, or its call of a webhook."""

    code, reason = 500, "InternalError"


class ServiceUnavailable(ApiError):
    """503: a server that the request needs is not available."""

    code, reason = 503, "ServiceUnavailable"


class Timeout(ApiError):
    """504: the request has reached its time limit."""

    code, reason = 504, "Timeout"


_BY_REASON: dict[str, type[ApiError]] = {cls.reason: cls for cls in ApiError.__subclasses__()}
_BY_CODE: dict[int, type[ApiError]] = {cls.code: cls for cls in reversed(ApiError.__subclasses__())}


def qualify_resource(plural: str, group: str) -> str:
    """Returns the name of a resource for messages, for example `pods` or `deployments.apps`."""
    return f"{plural}.{group}" if group else plural


def not_found(plural: str, name: str, group: str = "") -> NotFound:
    return NotFound(
        f'{qualify_resource(plural, group)} "{name}" not found', details=_build_details(plural, name, group)
    )


def already_exists(plural: str, name: str, group: str = "") -> AlreadyExists:
    return AlreadyExists(
        f'{qualify_resource(plural, group)} "{name}" already exists', details=_build_details(plural, name, group)
    )


def conflict(
    plural: str,
    name: str,
    group: str = "",
    why: str = "the object has been modified; please apply your changes to the latest version and try again",
) -> Conflict:
    return Conflict(
        f'Operation cannot be fulfilled on {qualify_resource(plural, group)} "{name}": {why}',
        details=_build_details(plural, name, group),
    )


def forbidden(plural: str, name: str, group: str, why: str) -> Forbidden:
    subject = f'{qualify_resource(plural, group)} "{name}"' if name else qualify_resource(plural, group)
    return Forbidden(f"{subject} is forbidden: {why}", details=_build_details(plural, name, group))


def invalid(kind: str, name: str, group: str, causes: Sequence[Cause]) -> Invalid:
    """Returns the error for an invalid object, with a cause for each invalid field. The message is upstream's:

    Pod "x" is invalid: spec.nodeName: Forbidden: …
    Pod "x" is invalid: [spec.nodeName: Forbidden: …, spec.containers: Required value]
    """
    texts: list[str] = []
    left_chars = CAUSES_CHARS_MAX
    for cause in causes[:CAUSES_MAX]:
        texts.append(f"{cause.field}: {cause.message}" if cause.field else cause.message)
        left_chars -= len(texts[-1])
        if left_chars <= 0:
            break
    if omitted := len(causes) - len(texts):
        causes = causes[: len(texts)]
        texts.append(f"and {omitted} more")
    text = texts[0] if len(texts) == 1 else "[" + ", ".join(texts) + "]"
    details = {
        "name": name,
        "kind": kind,
        "causes": [{"reason": cause.reason, "message": cause.message, "field": cause.field} for cause in causes],
    }
    if group:
        details["group"] = group
    return Invalid(f'{qualify_resource(kind, group)} "{name}" is invalid: {text}', details=details)


def invalid_options(kind: str, *causes: Cause) -> Invalid:
    """Returns the error for invalid parameters of a request. `kind` is for example `ListOptions` or `CreateOptions`."""
    return invalid(kind, "", "meta.k8s.io", causes)


def from_status(status: Mapping[str, Any], code: int) -> ApiError:
    """Converts a Status from the server to an error.

    The HTTP status `code` is the default if the Status has no code.
    """
    reason = str(status.get("reason") or "")
    code = int(status.get("code") or code)
    cls = _BY_REASON.get(reason) or _BY_CODE.get(code, ApiError)
    details = status.get("details")
    return cls(
        str(status.get("message") or f"HTTP {code}"),
        details=details,
        code=code,
        reason=reason,
        retry_after_s=(details or {}).get("retryAfterSeconds"),
    )


def _build_details(plural: str, name: str, group: str) -> dict[str, Any]:
    details: dict[str, Any] = {}
    if name:
        details["name"] = name
    if group:
        details["group"] = group
    details["kind"] = plural
    return details
