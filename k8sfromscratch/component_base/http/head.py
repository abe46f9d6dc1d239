"""Parses the target and header names of HTTP/1.1 requests, and builds the heads of responses.

Header names, and the lines that depend only on a response's status and content type, are cached because they repeat.
"""

from http import HTTPStatus
from urllib.parse import unquote, unquote_plus

import httptools

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.component_base.http.messages import Response

PART_BYTES = 64
_RAW = "surrogateescape"
"""A proxy passes on the headers of a backend, which need not be UTF-8."""
_names = BoundedCache[bytes, str]()
_starts = BoundedCache[tuple[int, str], bytes]()


def header_name(raw: bytes) -> str:
    """Returns the header's name in lower case."""
    name = _names.get(raw)
    if name is None:
        name = raw.decode("latin-1").lower()
        _names.put(raw, name)
    return name


def target(raw: bytes) -> tuple[str, str, dict[str, list[str]]]:
    """Parses a request's target (`/path?query`, `http://host/path?query` or `*`). Returns (path with query as sent,
    decoded path, query parameters). Raises BadRequest.
    """
    # Invalid UTF-8 becomes U+FFFD. Such a path matches no resource, and an error message can quote it.
    text = raw.decode("utf-8", "replace")
    if raw[:1] != b"/" and raw != b"*":
        try:
            url = httptools.parse_url(raw)
        except httptools.HttpParserInvalidURLError as error:
            raise BadRequest("the request's target is not a URL") from error
        path, query = (url.path or b"/").decode("utf-8", "replace"), (url.query or b"").decode("utf-8", "replace")
        # The host is dropped, because a proxy that forwards the target must not connect to a host that the client
        # chooses.
        text = f"{path}?{query}" if query else path
    else:
        # The fragment is dropped. Otherwise a backend could treat it as a part of the path, and the path that was
        # authorized would differ from the one that is served.
        text = text.partition("#")[0]
        path, _, query = text.partition("?")
    return text, unquote(path) if "%" in path else path, _query(query) if query else {}


def weigh_parts(raw: bytes) -> int:
    """Returns the bytes that a target counts in a budget, in addition to its length.

    Each parameter, segment of the path and term of a selector becomes several objects. An escape can be a separator.
    """
    return PART_BYTES * (len(raw) - len(raw.translate(None, b"&/,%")))


def _query(text: str) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for pair in text.split("&"):
        if not pair:
            continue
        name, _, value = pair.partition("=")
        if "%" in pair or "+" in pair:
            name, value = unquote_plus(name), unquote_plus(value)
        found.setdefault(name, []).append(value)
    return found


def response_head(response: Response, date: bytes, *, length: int | None, keep_alive: bool, http11: bool) -> bytes:
    """Builds the response's head including the empty line. If `length` is None, the body is chunked, or for an HTTP/1.0
    client ends with the connection.
    """
    start = _starts.get((response.status, response.content_type))
    if start is None:
        start = _start(response.status, response.content_type)
        _starts.put((response.status, response.content_type), start)
    parts = [start, date]
    if response.headers or response.repeated:
        parts += [_line(name, value) for name, value in (*response.headers.items(), *response.repeated)]
    if length is not None:
        parts.append(b"Content-Length: %d\r\n" % length)
    elif http11 and response.status not in BODILESS:
        parts.append(b"Transfer-Encoding: chunked\r\n")
    if not keep_alive:
        parts.append(b"Connection: close\r\n")
    elif not http11:
        parts.append(b"Connection: keep-alive\r\n")
    parts.append(b"\r\n")
    return b"".join(parts)


def _line(name: str, value: str) -> bytes:
    """Returns the line of one header. Replaces line breaks in the value, which would start another header."""
    return f"{name}: {value}\r\n".replace("\r", " ").replace("\n", " ").rstrip().encode(errors=_RAW) + b"\r\n"


BODILESS = frozenset({204, 304})


def _start(status: int, content_type: str) -> bytes:
    phrase = HTTPStatus(status).phrase if status in HTTPStatus._value2member_map_ else ""
    line = f"HTTP/1.1 {status} {phrase}\r\n"
    return line.encode() + (_line("Content-Type", content_type) if content_type and status not in BODILESS else b"")
