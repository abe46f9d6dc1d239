"""Estimates the work of a write before it begins, so that `Call.run` can move the steps of a large one to a thread."""

from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.negotiation import BODY_BYTES_MAX

_RULES_FACTOR = 16
"""CEL rules can compare each item of a list with all others."""


def estimate_work(call: Call) -> int:
    """Returns the bytes of the body and of the present object, or more if the work does not follow from them."""
    body, served = call.request.body, call.served
    if _can_repeat_values(body, call.request.headers.get("content-type", "").lower()):
        return BODY_BYTES_MAX
    present = served.cache.get(call.key) if call.info.name else None
    size_bytes = len(body) + (0 if present is None else len(present.raw))
    return size_bytes * _RULES_FACTOR if served.custom is not None and served.custom.rules else size_bytes


def _can_repeat_values(body: bytes, content_type: str) -> bool:
    """Returns whether a short body may result in a large object: by YAML's aliases, or by `copy` in a JSON patch."""
    if "yaml" in content_type:
        return b"&" in body and b"*" in body
    return "json-patch" in content_type and (b"copy" in body or b"\\u" in body)
