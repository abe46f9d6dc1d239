"""Estimates the work of a write before it begins, so that `Call.run` can move the steps of a large one to a thread."""

from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.negotiation import BODY_BYTES_MAX

_SHORT_BYTES_MAX = 2048
"""The values of a shorter body are too few to count them."""
_VALUE_BYTES, _PROTOBUF_FACTOR = 8, 6
"""An empty item of a list has three bytes in JSON and two in protobuf, but needs as much work as a usual one."""
_ITEM_BYTES = 48
"""An object in a list, such as a container, gets defaults and several errors even if it is empty."""
_RULES_FACTOR = 16
"""CEL rules can compare each item of a list with all others."""


def estimate_work(call: Call) -> int:
    """Returns the bytes of the body and of the present object, or more if the work does not follow from them."""
    body, served = call.request.body, call.served
    content_type = call.request.headers.get("content-type", "").lower()
    if _can_repeat_values(body, content_type):
        return BODY_BYTES_MAX
    present = call.objects.peek() if call.info.name else None
    size_bytes = _weigh_body(body, content_type) + (0 if present is None else len(present.raw))
    return size_bytes * _RULES_FACTOR if served.custom is not None and served.custom.rules else size_bytes


def is_heavy(request: Request) -> bool:
    """Returns whether decoding the body takes too long for the event loop."""
    body, content_type = request.body, request.headers.get("content-type", "").lower()
    return _weigh_body(body, content_type) > INLINE_BYTES_MAX or _can_repeat_values(body, content_type)


def _weigh_body(body: bytes, content_type: str) -> int:
    if len(body) <= _SHORT_BYTES_MAX:
        return len(body)
    if "protobuf" in content_type:
        return len(body) * _PROTOBUF_FACTOR + _ITEM_BYTES * body.count(0)  # the length of each empty message
    items = body.count(b"{") - body.count(b'":{') - body.count(b'": {')
    return len(body) + _VALUE_BYTES * (body.count(b",") + body.count(b"\n")) + _ITEM_BYTES * items


def _can_repeat_values(body: bytes, content_type: str) -> bool:
    """Returns whether a short body may result in a large object: by YAML's aliases, or by `copy` in a JSON patch."""
    if "yaml" in content_type:
        return b"&" in body and b"*" in body
    return "json-patch" in content_type and (b"copy" in body or b"\\u" in body)
