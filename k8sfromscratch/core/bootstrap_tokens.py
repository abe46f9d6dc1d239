"""Reads the Secrets of bootstrap tokens, with which new nodes join. The apiserver and two controllers use them."""

import base64
from collections.abc import Mapping
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.times import parse_time

SECRET_TYPE = "bootstrap.kubernetes.io/token"
NAMESPACE = "kube-system"
PREFIX = "bootstrap-token-"
"""The name of a Secret is this and the ID of its token."""


def read_fields(secret: Object) -> dict[str, str]:
    """Returns the data as text. Bytes that are not UTF-8 become replacement characters, so they match no valid value."""
    data = secret.get("data") or {}
    return {key: base64.b64decode(value or "").decode(errors="replace") for key, value in data.items()}


def find_remaining_s(fields: Mapping[str, str], now: datetime) -> float | None:
    """Returns the time until the token expires, or None if it never does. It is 0 after that, and for an invalid time."""
    if not fields.get("expiration"):
        return None
    try:
        return max(0.0, (parse_time(fields["expiration"]) - now).total_seconds())
    except (ValueError, TypeError):
        return 0.0
