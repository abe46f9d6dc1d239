"""Reads the annotations of ingress-nginx that change how an Ingress is served.

The values go into nginx's configuration. So each parser accepts only values that cannot contain other directives.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.core.network.families import parse_network

PREFIX = "nginx.ingress.kubernetes.io/"


class Invalid(Exception):
    """The Ingress cannot be served. The message is for its owner."""


@dataclass(frozen=True, slots=True)
class Options:
    """Settings of one Ingress. Times are in seconds."""

    rewrite_target: str = ""
    use_regex: bool = False
    ssl_redirect: bool = True
    """Redirects HTTP to HTTPS if the host has a certificate."""
    force_ssl_redirect: bool = False
    """Redirects also without a certificate, which another proxy may have."""
    proxy_body_size: str = "1m"
    proxy_connect_timeout: int = 5
    proxy_read_timeout: int = 60
    proxy_send_timeout: int = 60
    proxy_buffering: str = "off"
    proxy_request_buffering: str = "on"
    """`off` sends uploads to the application while they arrive."""
    proxy_buffer_size: str = "8k"
    """Limit for the headers of a response."""
    auth_type: str = ""
    auth_secret: str = ""
    """`NAME` or `NAMESPACE/NAME` of the Secret with the users."""
    auth_secret_type: str = "auth-file"
    auth_realm: str = "Authentication Required"
    backend_protocol: str = "HTTP"
    whitelist_source_range: tuple[str, ...] = ()
    canary: bool = False
    canary_weight: int = 0
    canary_weight_total: int = 100
    canary_by_header: str = ""
    canary_by_header_value: str = ""
    canary_by_header_pattern: str = ""
    canary_by_cookie: str = ""

    @property
    def has_regex(self) -> bool:
        """Returns whether the paths are regular expressions."""
        return self.use_regex or bool(self.rewrite_target)


def _read_bool(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError("must be true or false")
    return text.lower() == "true"


def _read_number(text: str) -> int:
    if not re.fullmatch(r"\d{1,9}", text):
        raise ValueError("must be a number")
    return int(text)


def _match(pattern: str, meaning: str) -> Callable[[str], str]:
    compiled = re.compile(pattern)

    def read(text: str) -> str:
        if not compiled.fullmatch(text):
            raise ValueError(f"must be {meaning}")
        return text

    return read


def _read_ranges(text: str) -> tuple[str, ...]:
    return tuple(str(parse_network(part.strip(), strict=False)) for part in text.split(","))


_read_token = _match(r"[A-Za-z0-9_-]{1,256}", "a name of letters, digits, - and _")

PARSERS: Mapping[str, Callable[[str], Any]] = {
    "rewrite-target": _match(r"/([^\s;{}\"'\\$]|\$\d)*", "a path, which may contain $1 to $9"),
    "use-regex": _read_bool,
    "ssl-redirect": _read_bool,
    "force-ssl-redirect": _read_bool,
    "proxy-body-size": _match(r"\d{1,9}[kKmMgG]?", "a size such as 8m"),
    "proxy-connect-timeout": _read_number,
    "proxy-read-timeout": _read_number,
    "proxy-send-timeout": _read_number,
    "proxy-buffering": _match("on|off", "on or off"),
    "proxy-request-buffering": _match("on|off", "on or off"),
    "proxy-buffer-size": _match(r"[1-9]\d{0,6}[kK]?", "a size such as 8k"),
    "auth-type": _match("basic", "basic"),
    "auth-secret": _match(r"([a-z0-9.-]+/)?[a-z0-9.-]+", "the name of a Secret"),
    "auth-secret-type": _match("auth-file|auth-map", "auth-file or auth-map"),
    "auth-realm": _match(r"[^\"\\$\x00-\x1f]*", "a text without quotes"),
    "backend-protocol": _match("HTTP|HTTPS|GRPC|GRPCS", "HTTP, HTTPS, GRPC or GRPCS"),
    "whitelist-source-range": _read_ranges,
    "canary": _read_bool,
    "canary-weight": _read_number,
    "canary-weight-total": _read_number,
    "canary-by-header": _read_token,
    "canary-by-header-value": _match(r"[^\x00-\x1f]+", "a text in one line"),
    "canary-by-header-pattern": _match(r"[^\x00-\x1f]+", "a regular expression in one line"),
    "canary-by-cookie": _read_token,
}
"""Name of a supported annotation -> the function that checks and converts its value."""

ALIASES = {"allowlist-source-range": "whitelist-source-range"}

RESTRICTIONS = re.compile(
    r"auth-|denylist-|limit-|satisfy|enable-modsecurity|modsecurity-|enable-global-auth|.*-snippet$"
)
"""Unsupported annotations that would protect the application. An Ingress with one of them is not served.
A snippet can contain any rule, such as `deny all`. ingress-nginx also rejects snippets by default.
"""


def is_canary(annotations: Mapping[str, str]) -> bool:
    """Returns whether the annotations are valid, and those of a canary."""
    try:
        return read_options(annotations)[0].canary
    except Invalid:
        return False


def read_options(annotations: Mapping[str, str]) -> tuple[Options, list[str]]:
    """Returns the settings, and the names of the annotations that are ignored. Raises Invalid."""
    values: dict[str, Any] = {}
    ignored = []
    for key, text in annotations.items():
        if not key.startswith(PREFIX):
            continue
        name = key.removeprefix(PREFIX)
        name = ALIASES.get(name, name)
        if name not in PARSERS:
            if RESTRICTIONS.match(name):
                raise Invalid(f"the annotation {key} is not supported, and without it the access would be unrestricted")
            ignored.append(key)
            continue
        try:
            values[name.replace("-", "_")] = PARSERS[name](text.strip())
        except ValueError as error:
            raise Invalid(f"the annotation {key} is invalid: {error} (got {text!r})") from error
    options = Options(**values)
    if bool(options.auth_type) != bool(options.auth_secret):
        raise Invalid(f"the annotations {PREFIX}auth-type and {PREFIX}auth-secret need each other")
    if options.canary_weight > options.canary_weight_total or not options.canary_weight_total:
        raise Invalid(f"the annotation {PREFIX}canary-weight is higher than {PREFIX}canary-weight-total")
    return options, ignored
