"""Checks the headers of an HTTP/2 request, and encodes those of a response (RFC 9113 §8).

A request gets the headers that it would have in HTTP/1.1, so handlers do not depend on the version. The apiserver
forwards some requests with HTTP/1.1. A request that this version cannot express is therefore malformed.
"""

import re
from collections.abc import Iterable

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.core.protocols.rpc.headers import MALFORMED, Headers, encode_headers

_CONNECTION_HEADERS = frozenset({"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"})
"""HTTP/2 forbids these (RFC 9113 §8.2.2)."""
_REQUIRED = frozenset({":method", ":scheme", ":path"})
_METHOD = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_LENGTH = re.compile(r"[0-9]{1,18}")
_CONTROL = re.compile(r"[\0-\x08\n-\x1f\x7f]")

_valid_shapes = BoundedCache[tuple[str, ...], bool]()
"""The method and the header names of valid requests. A client sends only a few such combinations."""
_encoded = BoundedCache[tuple[str, str], bytes]()


@mutable_record
class RequestHead:
    method: str
    target: str
    headers: dict[str, str]
    """Without pseudo-headers. The values of a repeated header are joined."""
    repeated: dict[str, list[str]]
    announced_bytes: int | None
    """The value of Content-Length."""


def read_request(fields: Headers) -> RequestHead:
    """Returns the head of a request. Raises BadRequest if it is malformed."""
    headers = dict(fields)
    repeated = _join_repeated(fields, headers) if len(headers) < len(fields) else {}
    shape = (headers.get(":method", ""), *headers)
    if shape not in _valid_shapes:
        _check_shape(shape[0], shape[1:])
        _valid_shapes.put(shape, True)
    method, target, _ = headers.pop(":method"), headers.pop(":path"), headers.pop(":scheme")
    if ":authority" in headers:
        headers["host"] = headers.pop(":authority")
    if (target[:1] != "/" and target != "*") or " " in target or "\t" in target:
        raise BadRequest("the request's target is not a path")
    if "te" in headers and headers["te"] != "trailers":
        raise BadRequest('HTTP/2 allows only the value "trailers" for the header te')
    length = headers.get("content-length")
    if length is not None and not _LENGTH.fullmatch(length):
        raise BadRequest("the header content-length is not a number")
    return RequestHead(method, target, headers, repeated, None if length is None else int(length))


def _join_repeated(fields: Headers, headers: dict[str, str]) -> dict[str, list[str]]:
    """Joins the values of each repeated header in `headers`, and returns the separate values."""
    values: dict[str, list[str]] = {}
    for name, value in fields:
        values.setdefault(name, []).append(value)
    repeated = {name: each for name, each in values.items() if len(each) > 1}
    for name, each in repeated.items():
        if name.startswith(":") and name != MALFORMED[0]:
            raise BadRequest(f"the request repeats the pseudo-header {name}")
        headers[name] = ("; " if name == "cookie" else ", ").join(each)
    repeated.pop("cookie", None)  # its parts are one header (RFC 9113 §8.2.3)
    return repeated


def _check_shape(method: str, names: tuple[str, ...]) -> None:
    if MALFORMED[0] in names:
        raise BadRequest("a header has an invalid name, or a control character in its value")
    pseudo = {name for name in names if name.startswith(":")}
    if pseudo - {":authority"} != _REQUIRED or pseudo != set(names[: len(pseudo)]):
        raise BadRequest("the request must begin with the pseudo-headers :method, :scheme, :path and :authority")
    if forbidden := _CONNECTION_HEADERS.intersection(names):
        raise BadRequest(f"HTTP/2 does not allow the header {min(forbidden)}; upgrades need HTTP/1.1")
    if not _METHOD.fullmatch(method):
        raise BadRequest("the request's method is invalid")


def encode_response(fields: Iterable[tuple[str, str]]) -> bytes:
    """Returns the block of a response's headers. Names may be in any case. Leaves out those that HTTP/2 forbids."""
    parts = []
    for field in fields:
        encoded = _encoded.get(field)
        if encoded is None:
            name, value = field[0].lower(), _CONTROL.sub(" ", field[1]).strip(" \t")
            encoded = b"" if name in _CONNECTION_HEADERS else encode_headers([(name, value)])
            _encoded.put(field, encoded)
        parts.append(encoded)
    return b"".join(parts)
