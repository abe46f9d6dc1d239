"""The target and the headers of the request of an `httpGet` probe or hook.

Programs can depend on these bytes: RabbitMQ's health check has `%2F` in its path. Upstream's kubelet builds them with
the packages net/url and net/http of Go, so this module has their rules.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import quote, unquote_to_bytes

_ORIGIN = re.compile(r"[A-Za-z][-+.A-Za-z0-9]*:(//[^/?]*)?|//(?!/)[^/?]*")
_BAD_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2})")
_CONTROL = re.compile(r"[\0-\x1f\x7f]")
_ENCODED = re.compile(r"[-._~!$&'()*+,;=:@\[\]%/A-Za-z0-9]*")
_KEPT = "$&+,/:;=@"
"""The reserved characters that Go does not encode in a path."""
_OF_THE_BODY = ("Content-Length", "Trailer", "Transfer-Encoding")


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
    return encode_target(target)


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
