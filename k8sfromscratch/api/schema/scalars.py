"""Parses strings with a special format: times, quantities and base64. Returns them as the apiserver stores them.

All functions raise ValueError with the message of upstream's decoder: Go's time.Parse, resource.ParseQuantity, or
encoding/base64.
"""

import binascii
import re
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from k8sfromscratch.api.quantity import canonicalize_quantity
from k8sfromscratch.api.times import format_micro_time, format_time
from k8sfromscratch.common.bounded_cache import cached

_RFC_3339 = re.compile(r"(\d{4})-(\d\d)-(\d\d)T(\d\d):(\d\d):(\d\d)(?:\.(\d{1,9})\d*)?(Z|[+-]\d\d:\d\d)")


_MICRO_LAYOUT = "2006-01-02T15:04:05.000000Z07:00"
_MICROS = re.compile(r"\.\d{6}(?!\d)")


@cached()
def normalize_time(text: str) -> str:
    """Returns a metav1.Time: whole seconds in UTC."""
    return format_time(_parse_utc(text, "2006-01-02T15:04:05Z07:00"))


@cached()
def normalize_micro_time(text: str) -> str:
    """Returns a metav1.MicroTime: six digits after the second, in UTC. The given time must have them too."""
    moment = _parse_utc(text, _MICRO_LAYOUT)
    rest = text[len("2006-01-02T15:04:05") :]
    if _MICROS.match(rest) is None:
        raise ValueError(f'parsing time "{text}" as "{_MICRO_LAYOUT}": cannot parse "{rest}" as ".000000"')
    return format_micro_time(moment)


def _parse_utc(text: str, layout: str) -> datetime:
    match = _RFC_3339.fullmatch(text)
    if match is None:
        raise ValueError(f'parsing time "{text}" as "{layout}": cannot parse "{text}" as "2006"')
    *fields, fraction, zone = match.groups()
    micros = (fraction or "").ljust(6, "0")[:6]
    try:
        return datetime.fromisoformat(
            "{}-{}-{}T{}:{}:{}".format(*fields) + f".{micros}{zone.replace('Z', '+00:00')}"
        ).astimezone(UTC)
    except (ValueError, OverflowError):
        raise ValueError(f'parsing time "{text}": value out of range') from None


def normalize_quantity(value: Any) -> str:
    """Returns the canonical form of a quantity. It can be a string or a number: `cpu: 2`."""
    if isinstance(value, str):
        return canonicalize_quantity(value)
    if isinstance(value, bool) or not isinstance(value, int | float):
        return canonicalize_quantity("true")
    return canonicalize_quantity(str(value) if isinstance(value, int) else _format_without_exponent(value))


def _format_without_exponent(value: float) -> str:
    """Formats a number without an exponent: `2.0` as `2`, `1e-07` as `0.0000001`.

    A quantity with an exponent would keep it in its canonical form.
    """
    return f"{Decimal(repr(value)).normalize():f}"


def check_base64(text: str) -> str:
    try:
        binascii.a2b_base64(text.replace("\r", "").replace("\n", ""), strict_mode=True)
    except (binascii.Error, ValueError):
        raise ValueError(f"illegal base64 data at input byte {_first_bad_byte(text)}") from None
    return text


def _first_bad_byte(text: str) -> int:
    match = re.match(r"(?:[A-Za-z0-9+/\r\n]{4})*", text)
    position = match.end() if match else 0
    while position < len(text) and re.match(r"[A-Za-z0-9+/\r\n]", text[position]):
        position += 1
    return position
