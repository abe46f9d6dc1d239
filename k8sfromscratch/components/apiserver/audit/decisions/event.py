"""Builds the parts of an audit Event (audit.k8s.io/v1) from a request and its response.

Source: staging/src/k8s.io/apiserver/pkg/audit/request.go and pkg/apis/audit/v1/types.go.
"""

import ipaddress
from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.core.identity.access import Attributes, UserInfo

_STATUS_FIELDS = ("status", "message", "reason", "details")
TEXT_MAX = 4096
"""Limits the characters that an event takes from a body. An error can repeat an invalid value of megabytes."""


def build_user_info(user: UserInfo) -> Object:
    """Returns an authentication.k8s.io/v1 UserInfo without its empty fields."""
    fields: Object = {
        "username": user.name,
        "uid": user.uid,
        "groups": list(user.groups),
        "extra": {key: list(values) for key, values in user.extra.items()},
    }
    return {key: value for key, value in fields.items() if value}


def build_reference(a: Attributes) -> Object:
    """Returns an ObjectReference from the path of the request, without its empty fields."""
    fields = {
        "resource": a.resource,
        "namespace": a.namespace,
        "name": a.name,
        "apiGroup": a.group,
        "apiVersion": a.version,
        "subresource": a.subresource,
    }
    return {key: value for key, value in fields.items() if value}


def complete_reference(reference: Object, sent: object) -> Object:
    """Adds the fields that are missing in the path: the name of a new object, its uid and resourceVersion.

    The namespace is always that of the path, because the apiserver ignores the one in a cluster-scoped object.
    """
    metadata = sent.get("metadata") if isinstance(sent, dict) else None
    if not isinstance(metadata, dict):
        return reference
    names = ("name", "uid", "resourceVersion")
    return {
        **{name: _shorten(text) for name in names if isinstance(text := metadata.get(name), str) and text},
        **reference,
    }


def build_response_status(code: int, body: object) -> Object:
    """Returns the response status of an event. `body` is the decoded body of the response.

    If the body is a Status, the event contains its fields. For any other object, it contains only the code.
    """
    status: Object = {"metadata": {}}
    if isinstance(body, dict) and body.get("kind") == "Status":
        status |= {key: body[key] for key in _STATUS_FIELDS if body.get(key)}
        if isinstance(message := status.get("message"), str) and len(message) > TEXT_MAX:
            status["message"] = _shorten(message)
            status.pop("details", None)  # they repeat the message
    return {**status, "code": code}


def _shorten(text: str) -> str:
    return text if len(text) <= TEXT_MAX else f"{text[:TEXT_MAX]}...TRUNCATED"


FORWARDED_MAX = 32
"""More than any chain of proxies. The last entries count, because proxies append theirs to those of the client."""


def list_source_ips(headers: Mapping[str, str], remote: str) -> list[str]:
    """Returns the addresses in X-Forwarded-For and X-Real-Ip, then the address of the connection.

    Only the last one is reliable, because clients can send any header.
    """
    forwarded = headers.get("x-forwarded-for", "").rsplit(",", FORWARDED_MAX)[-FORWARDED_MAX:]
    addresses = [text for text in map(str.strip, forwarded) if _is_ip(text)]
    real = headers.get("x-real-ip", "").strip()
    if _is_ip(real) and real not in addresses:
        addresses.append(real)
    if _is_ip(remote) and addresses[-1:] != [remote]:
        addresses.append(remote)
    return addresses


def remove_managed_fields(obj: Any) -> Any:
    """Returns a copy of an object or list without `metadata.managedFields`."""
    if not isinstance(obj, dict):
        return obj
    result = dict(obj)
    if isinstance(result.get("metadata"), dict):
        result["metadata"] = {key: value for key, value in result["metadata"].items() if key != "managedFields"}
    if isinstance(result.get("items"), list):
        result["items"] = [remove_managed_fields(item) for item in result["items"]]
    return result


def describe_authentication_failure(headers: Mapping[str, str], has_certificate: bool) -> str:
    """Returns upstream's message for a request without a valid identity."""
    scheme = headers.get("authorization", "").strip().partition(" ")[0].lower()
    attempted: Sequence[str] = [name for name in ("basic", "bearer") if name == scheme] + (
        ["x509"] if has_certificate else []
    )
    if not attempted:
        return "Authentication failed, no credentials provided"
    return f"Authentication failed, attempted: {', '.join(attempted)}"


@cached()
def _is_ip(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True
