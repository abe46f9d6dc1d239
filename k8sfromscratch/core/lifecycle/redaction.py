"""Removes secrets from the text and the objects of a bug report.

by shape   private keys, tokens, passwords in URLs and headers
by value   each known secret, also in base64 at any position, in JSON and in URLs
by field   what users often use for passwords: variables, commands, annotations
"""

import base64
import json
import re
from collections.abc import Collection, Iterable, Iterator
from typing import Any
from urllib.parse import quote

REMOVED = "[removed]"
VALUE_MIN = 4
"""Shorter values occur in all text by chance."""
PART_MIN = 12
"""The same for the lines of a value, and for the strings of a value in JSON."""

_SHAPES = re.compile(
    r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:[A-Za-z0-9+/=\s]|\\n)*(?:-----END [A-Z ]*-----)?"
    r"|LS0tLS1CRUdJTi[A-Za-z0-9+/=]+"  # PEM in base64, as in kubeconfigs
    r"|eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*"
    r"|AGE-SECRET-KEY-\w+"
    r"|(?<=://)[^/\s@\"]+(?=@)"
    r"|(?<=Bearer )[\w.~+/=-]{8,}|(?<=Basic )[\w+/=]{12,}"
)
_NAMED = re.compile(r"(?i)((?:password|passphrase|secret|token|[-_]key|signature)=)(?![/\s])[^\s&\"']+")
_USERS_FIELDS = frozenset(("command", "args", "httpHeaders", "volumeAttributes", "parameters", "options"))
_OWN_ANNOTATIONS = re.compile(r"([\w.-]+\.)?(kubernetes\.io|k8s\.io|k8sfromscratch\.io|coreos\.com)/(?!last-applied)")


def list_spellings(secrets: Iterable[bytes]) -> list[str]:
    """Returns the texts by which the secrets could appear, the longest first."""
    found: set[str] = set()
    for secret in secrets:
        for value in {secret, secret.strip(), *(part for part in _split(secret) if len(part) >= PART_MIN)}:
            if len(value) >= VALUE_MIN:
                text = value.decode(errors="replace")
                found |= {text, json.dumps(text)[1:-1], quote(value, safe=""), *_encode(value)}
    return sorted((text for text in found if text.strip()), key=len, reverse=True)


def _split(secret: bytes) -> Iterator[bytes]:
    yield from (line.strip() for line in secret.splitlines() if not line.startswith(b"-----"))
    yield from re.findall(rb'[:=]\s*"?([^\s",]+)', secret)


def _encode(value: bytes) -> Iterator[str]:
    """Yields the value's base64, and the characters that it has inside a longer text at each of three positions."""
    yield base64.b64encode(value).decode()
    for shift in range(3):
        inner = value[shift:]
        if len(inner) >= 6:
            for encode in (base64.b64encode, base64.urlsafe_b64encode):
                yield encode(inner[: len(inner) - len(inner) % 3]).decode()


def redact(text: str, spellings: Iterable[str]) -> str:
    """`spellings` is the result of `list_spellings`."""
    for spelling in spellings:
        text = text.replace(spelling, REMOVED)
    return _NAMED.sub(rf"\1{REMOVED}", _SHAPES.sub(REMOVED, text))


def redact_fields(value: Any, name: str = "", also: Collection[str] = ()) -> Any:
    """Returns a copy of an API object without the fields that users fill with free text. `name` is its field, and
    `also` has more fields to remove.
    """
    if name in _USERS_FIELDS or name in also:
        return REMOVED
    if isinstance(value, list):
        return [redact_fields(item, name, also) for item in value]
    if not isinstance(value, dict):
        return value
    if name == "annotations":
        return {key: text if _OWN_ANNOTATIONS.match(key) else REMOVED for key, text in value.items()}
    return {
        key: REMOVED if (name, key) == ("env", "value") else redact_fields(item, key, also)
        for key, item in value.items()
        if key != "managedFields"
    }
