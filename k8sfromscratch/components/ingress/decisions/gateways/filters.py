"""Converts the filters of rules and backends to the tables that `gateway.lua` applies."""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

DURATION = re.compile(r"(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?(?:(\d+)ms)?")
FACTORS_S = (3600.0, 60.0, 1.0, 0.001)
Table = dict[str, Any]
FIELDS = {
    "RequestHeaderModifier": "requestHeaderModifier",
    "ResponseHeaderModifier": "responseHeaderModifier",
    "RequestRedirect": "requestRedirect",
    "URLRewrite": "urlRewrite",
    "RequestMirror": "requestMirror",
    "CORS": "cors",
}
"""Supported type of a filter -> field with its settings."""
MIRRORS_MAX = 4
"""Copies of a request. nginx creates a subrequest for each, also if fewer are needed."""


class Unsupported(Exception):
    """A rule has a value that is not supported, so its requests are not served. The message is for its owner."""


def read_duration(text: str) -> float:
    """Returns the seconds of a duration such as `1m30s` or `500ms`. Raises Unsupported."""
    found = DURATION.fullmatch(text)
    if not text or found is None:
        raise Unsupported(f'"{text}" is not a duration')
    return sum(int(number) * factor for number, factor in zip(found.groups(), FACTORS_S, strict=True) if number)


def convert_filters(filters: Iterable[Mapping[str, Any]], find_mirror: Callable[[Mapping[str, Any]], str]) -> Table:
    """Returns the filters by their kind. Raises Unsupported.

    `find_mirror` returns the name of a backend that receives copies of the requests, or "" if it is missing.
    """
    table: Table = {}
    for item in filters:
        kind = item["type"]
        settings = item.get(FIELDS.get(kind, ""))
        if settings is None:
            raise Unsupported(f"the filter of the type {kind} is not supported, or has no settings")
        match kind:
            case "RequestHeaderModifier":
                table["request"] = _convert_headers(settings)
            case "ResponseHeaderModifier":
                table["response"] = _convert_headers(settings)
            case "RequestRedirect":
                table["redirect"] = _convert_redirect(settings)
            case "URLRewrite":
                table["rewrite"] = {"hostname": settings.get("hostname"), **_convert_path(settings.get("path"))}
            case "RequestMirror":
                if name := find_mirror(settings["backendRef"]):
                    table.setdefault("mirrors", []).append([name, _read_share(settings)])
            case "CORS":
                table["cors"] = _convert_cors(settings)
    if len(table.get("mirrors", ())) > MIRRORS_MAX:
        raise Unsupported(f"a request can have at most {MIRRORS_MAX} mirrors")
    return table


def _convert_headers(modifier: Mapping[str, Any]) -> Table:
    named = {key: [[item["name"], item["value"]] for item in modifier.get(key) or ()] for key in ("set", "add")}
    return {**named, "remove": list(modifier.get("remove") or ())}


def _convert_redirect(redirect: Mapping[str, Any]) -> Table:
    named = {key: redirect.get(key) for key in ("scheme", "hostname", "port")}
    return {**named, "status": redirect.get("statusCode") or 302, **_convert_path(redirect.get("path"))}


def _convert_path(modifier: Mapping[str, Any] | None) -> Table:
    if not modifier:
        return {}
    if modifier["type"] == "ReplaceFullPath":
        return {"path": modifier.get("replaceFullPath") or "/"}
    return {"prefix": (modifier.get("replacePrefixMatch") or "").rstrip("/")}


def _read_share(mirror: Mapping[str, Any]) -> float:
    """Returns the part of the requests that is copied, from 0 to 1."""
    if (fraction := mirror.get("fraction")) is not None:
        return float(fraction["numerator"] / (fraction.get("denominator") or 100))
    percent = mirror.get("percent")
    return 1.0 if percent is None else percent / 100


def _convert_cors(cors: Mapping[str, Any]) -> Table:
    """Origins become regular expressions, because a `*` in them stands for any text."""
    patterns = [re.escape(origin).replace(r"\*", ".*") for origin in cors.get("allowOrigins") or ()]
    return {
        "origins": f"^(?:{'|'.join(patterns)})$" if patterns else None,
        "methods": list(cors.get("allowMethods") or ()),
        "headers": list(cors.get("allowHeaders") or ()),
        "exposed": list(cors.get("exposeHeaders") or ()),
        "credentials": bool(cors.get("allowCredentials")),
        "max_age": cors.get("maxAge") or 5,
    }
