"""Lists the texts by which a secret can appear in a message or a log: plain, in base64, in JSON and in URLs."""

import base64
import json
import re
from collections.abc import Iterable, Iterator
from urllib.parse import quote

VALUE_MIN = 4
"""Shorter values occur in all text by chance."""
PART_MIN = 12
"""The same for the lines of a value, and for the strings of a value in JSON."""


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
