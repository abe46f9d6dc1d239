"""Formats and parses times of the API: RFC 3339 in UTC.

metav1.Time         2026-01-02T03:04:05Z            most fields
metav1.MicroTime    2026-01-02T03:04:05.000006Z     leases and events
metav1.Duration     1m30.5s                         windows of metrics, and flags
"""

import re
from datetime import UTC, datetime

_UNITS_S = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ns": 1e-9}
_DURATION_PART = re.compile(r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)(h|ms|m|s|us|µs|μs|ns)")
_DURATION = re.compile(rf"(?:{_DURATION_PART.pattern})+")


def format_time(moment: datetime) -> str:
    """Formats a metav1.Time: whole seconds, and a year with four digits. `moment` must have a time zone."""
    return moment.astimezone(UTC).isoformat()[:19] + "Z"


def format_micro_time(moment: datetime) -> str:
    """Formats a metav1.MicroTime: six digits after the second. `moment` must have a time zone."""
    return moment.astimezone(UTC).isoformat(timespec="microseconds")[:26] + "Z"


def parse_time(text: str) -> datetime:
    """Parses a metav1.Time or a metav1.MicroTime. Raises ValueError."""
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def parse_optional_time(text: str | None) -> datetime | None:
    """Parses a time, or returns None if the field is absent or empty. Raises ValueError."""
    return parse_time(text) if text else None


def seconds_until(moment: datetime, now: datetime) -> float:
    """Returns the seconds from `now` to `moment`. The result is negative if `moment` has passed."""
    return (moment - now).total_seconds()


def parse_duration_s(text: str) -> float:
    """Returns the seconds of a metav1.Duration, which has Go's format. Raises ValueError."""
    if not _DURATION.fullmatch(text):
        raise ValueError("not a duration such as 40s or 1m30s")
    return sum(float(number) * _UNITS_S[unit] for number, unit in _DURATION_PART.findall(text))


def parse_signed_duration_s(text: str) -> float:
    """Like `parse_duration_s`, but also accepts a sign, and 0 without a unit, as Go does. Raises ValueError."""
    unsigned = text[1:] if text.startswith(("+", "-")) else text
    seconds = 0.0 if unsigned == "0" else parse_duration_s(unsigned)
    return -seconds if text.startswith("-") else seconds


def format_duration(seconds: float) -> str:
    """Returns a duration in Go's format, without fractions of a millisecond: `250ms`, `1.5s`, `2m5s`."""
    milliseconds = int(seconds * 1000)
    if milliseconds < 1000:
        return f"{milliseconds}ms" if milliseconds else "0s"
    minutes, rest = divmod(milliseconds, 60_000)
    hours, minutes = divmod(minutes, 60)
    prefix = f"{hours}h{minutes}m" if hours else f"{minutes}m" if minutes else ""
    return f"{prefix}{rest / 1000:g}s"
