"""The target and the headers of the request of an `httpGet` probe or hook.

Programs can depend on these bytes: RabbitMQ's health check has `%2F` in its path. Upstream's kubelet builds them with
the packages net/url and net/http of Go, so this module has their rules.
"""

import re
from binascii import b2a_base64
from collections.abc import Iterable, Mapping, Sequence
from typing import Any
from urllib.parse import quote, unquote_to_bytes, urlsplit

_ORIGIN = re.compile(r"[A-Za-z][-+.A-Za-z0-9]*:(//[^/?]*)?|//(?!/)[^/?]*")
_BAD_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})")
_CONTROL = re.compile(r"[\0-\x1f\x7f]")
_ENCODED = re.compile(r"[-._~!$&'()*+,;=:@\[\]%/A-Za-z0-9]*")
_KEPT = "$&+,/:;=@"
"""The reserved characters that Go does not encode in a path."""
_URL = re.compile(r"([A-Za-z][-+.A-Za-z0-9]*:)?(//[^/?#]*)?([^?#]*)(\?[^#]*)?.*", re.DOTALL)
_AUTHORITY = re.compile(r"//([-._:~!$&'()*+,;=%@A-Za-z0-9]*@)?(\[[^@]*\](:[0-9]*)?|[^ :@\\^`{|}]*(:[0-9]*)?)")
_OF_THE_BODY = ("Content-Length", "Trailer", "Transfer-Encoding")
_ONLY_HTTP1 = ("Connection", "Host", "Keep-Alive", "Proxy-Connection", "Upgrade")


def build_target(path: str) -> str:
    """Returns the path and the query to send. `path` can be a URL, whose scheme, host and fragment have no effect.

    A text that is no valid URL is encoded completely, also its question mark.
    """
    target, _, fragment = path.partition("#")
    if origin := _ORIGIN.match(target):
        target = target[origin.end() :]
    before_query = target.partition("?")[0]
    has_colon_first = origin is None and ":" in before_query.partition("/")[0]
    if has_colon_first or _CONTROL.search(target) or _BAD_ESCAPE.search(f"{before_query} {fragment}"):
        target = quote(path, safe=_KEPT)
    return encode_target(target) if target.partition("?")[0] else target


def encode_target(target: str) -> str:
    """Encodes the path again if it has a character that needs it. Otherwise keeps its bytes, and those of the query."""
    path, mark, query = target.partition("?")
    if not _ENCODED.fullmatch(path):
        path = quote(unquote_to_bytes(path.encode(errors="surrogateescape")), safe=_KEPT)
    return f"{'' if path.startswith('/') else '/'}{path}{mark}{query}"


def build_headers(listed: Iterable[Mapping[str, Any]], user_agent: str) -> list[tuple[str, str]]:
    """Returns the lines for `httpHeaders`, sorted by name. Each value of a repeated header has its own line.

    Host and User-Agent have one value. An empty User-Agent or Accept removes the default.
    """
    values: dict[str, list[str]] = {}
    for header in listed:
        name = "-".join(word.capitalize() for word in header["name"].split("-"))
        values.setdefault(name, []).append(str(header.get("value", "")).strip(" \t"))
    first = [("Host", values.pop("Host", [""])[0]), ("User-Agent", values.pop("User-Agent", [user_agent])[0])]
    if not values.setdefault("Accept", ["*/*"])[0]:
        del values["Accept"]
    others = [(name, value) for name in sorted(values) if name not in _OF_THE_BODY for value in values[name]]
    return [*(line for line in first if line[1]), *others]


def build_request(url: str, headers: Sequence[tuple[str, str]], *, is_hook: bool) -> bytes:
    """Returns the bytes to send. Raises ValueError if the URL or a header has a control character.

    Only probes ask the server to close the connection, and only hooks accept a compressed body.
    """
    _, _, path, query = _split_url(url)
    first = dict(reversed(headers))
    lines = [*headers] if "Host" in first else [("Host", urlsplit(url).netloc.rpartition("@")[2]), *headers]
    lines.sort(key=lambda line: (line[0] not in ("Host", "User-Agent"), line[0]))
    if is_hook and not first.get("Accept-Encoding") and not first.get("Range"):
        lines.append(("Accept-Encoding", "gzip"))
    if not is_hook and "close" not in re.split("[ ,\t]", first.get("Connection", "").lower()):
        lines.append(("Connection", "close"))
    if _CONTROL.search(url):
        raise ValueError("net/url: invalid control character in URL")
    for name, value in lines:
        if _CONTROL.search(value.replace("\t", " ")):
            raise ValueError(f'net/http: invalid header field value for "{name}"')
    head = "".join(f"{name}: {value}\r\n" for name, value in lines)
    return f"GET {encode_target(path + query)} HTTP/1.1\r\n{head}\r\n".encode(errors="surrogateescape")


def is_websocket_request(headers: Sequence[tuple[str, str]]) -> bool:
    """Returns whether the headers ask for a WebSocket, which needs HTTP/1.1."""
    first = {name: value.lower() for name, value in reversed(headers)}
    return first.get("Upgrade") == "websocket" and "upgrade" in re.split("[ ,\t]", first.get("Connection", ""))


def build_http2_request(url: str, headers: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    """Returns the header fields of a probe over HTTP/2, for arguments that `build_request` accepts.

    Omits the headers about the connection (RFC 9113 §8.2.2). Raises ValueError if that would change the request.
    """
    for checked, harmless in (("Upgrade", ("",)), ("Connection", ("", "close", "keep-alive"))):
        if ",".join(value.lower() for name, value in headers if name == checked) not in harmless:
            raise ValueError(f"http2: invalid {checked} request header")
    _, _, path, query = _split_url(url)
    return [
        (":authority", dict(headers).get("Host") or urlsplit(url).netloc.rpartition("@")[2]),
        (":method", "GET"),
        (":path", encode_target(path + query)),
        (":scheme", "https"),
        *((name.lower(), value) for name, value in headers if name not in _ONLY_HTTP1),
    ]


def resolve_location(url: str, location: str) -> str:
    """Returns the URL to which a redirect leads (RFC 3986 §5.2). `urljoin` would drop empty segments and queries.

    Raises ValueError if `location` is no valid URL. Its query can have any escapes.
    """
    old_scheme, old_host, old_path, old_query = _split_url(url)
    scheme, host, path, query = _split_url(location)
    target, _, fragment = location.partition("#")
    is_opaque = scheme and not path.startswith("/")
    if (
        _CONTROL.search(target)
        or _BAD_ESCAPE.search(f"{host} {'' if is_opaque else path} {fragment}")
        or (host and not _AUTHORITY.fullmatch(host))
        or (not scheme and ":" in path.partition("/")[0])
    ):
        raise ValueError(f'failed to parse Location header "{location}"')
    if not scheme and not host:
        host = old_host
        if not path:
            path, query = old_path, query or old_query
        elif not path.startswith("/"):
            path = f"{old_path.rpartition('/')[0]}/{path}"
    kept: list[str] = []
    for segment in (path + "/" * path.endswith(("/.", "/.."))).split("/")[1:]:
        if segment == "..":
            del kept[-1:]
        elif segment != ".":
            kept.append(segment)
    return f"{scheme or old_scheme}{host}{encode_target('/' + '/'.join(kept) + query)}"


def add_credentials(url: str, headers: Sequence[tuple[str, str]]) -> Sequence[tuple[str, str]]:
    """Returns the headers with Basic authorization for the URL's user, unless they have their own authorization."""
    parts = urlsplit(url)
    if parts.username is None or dict(reversed(headers)).get("Authorization"):
        return headers
    encoded = b2a_base64(unquote_to_bytes(f"{parts.username}:{parts.password or ''}"), newline=False).decode()
    return [*(line for line in headers if line[0] != "Authorization"), ("Authorization", f"Basic {encoded}")]


def remove_credentials(url: str) -> str:
    """Returns the URL without user and password, for the header Referer and for messages."""
    return re.sub(r"^([^/]*//)[^/?#]*@", r"\1", url)


def _split_url(url: str) -> tuple[str, ...]:
    """Returns the scheme, host, path and query, each with its delimiter."""
    found = _URL.fullmatch(url)
    assert found is not None, "each part is optional"
    return found.groups("")
