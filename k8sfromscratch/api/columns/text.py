"""Formats values that many columns of `kubectl get` contain: ages, selectors, labels, shortened lists.

Source: apimachinery's duration.HumanDuration, kubectl's and the server's printers.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.selectors.labels import format_selector
from k8sfromscratch.api.times import parse_time

NONE = "<none>"
UNSET = "<unset>"
UNKNOWN = "<unknown>"

_MINUTE = 60
_HOUR = 60 * _MINUTE
_DAY = 24 * _HOUR
_YEAR = 365 * _DAY

# (upper limit of the range in seconds, unit, smaller unit that follows it). 0 means no smaller unit.
_STEPS = (
    (2 * _MINUTE, 1, 0),
    (10 * _MINUTE, _MINUTE, 1),
    (3 * _HOUR, _MINUTE, 0),
    (8 * _HOUR, _HOUR, _MINUTE),
    (2 * _DAY, _HOUR, 0),
    (8 * _DAY, _DAY, _HOUR),
    (2 * _YEAR, _DAY, 0),
    (8 * _YEAR, _YEAR, _DAY),
)
_SYMBOL = {1: "s", _MINUTE: "m", _HOUR: "h", _DAY: "d", _YEAR: "y"}


def format_duration(seconds: float) -> str:
    """Formats a duration with two or three significant digits: `95s`, `4m10s`, `3h`, `5d12h`, `2y30d`."""
    whole = int(seconds)
    if whole < -1:
        return "<invalid>"
    if whole < 0:
        return "0s"
    unit, smaller = next(((unit, smaller) for limit, unit, smaller in _STEPS if whole < limit), (_YEAR, 0))
    text = f"{whole // unit}{_SYMBOL[unit]}"
    rest = whole % unit // smaller if smaller else 0
    return f"{text}{rest}{_SYMBOL[smaller]}" if rest else text


def format_time_since(text: str | None, now: datetime) -> str:
    return format_duration((now - parse_time(text)).total_seconds()) if text else UNKNOWN


def format_age(obj: Mapping[str, Any], now: datetime) -> str:
    return format_time_since(obj["metadata"].get("creationTimestamp"), now)


def format_labels(labels: Mapping[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted((labels or {}).items())) or NONE


def format_selector_cell(selector: Mapping[str, Any] | None) -> str:
    return format_selector(selector or {}) or NONE


def shorten_list(items: Sequence[str], shown_max: int, empty: str, separator: str = ",", count: int = 0) -> str:
    """Joins up to `shown_max` items and the number of the others: `a,b,c + 2 more...`.

    Returns `empty` if there are no items. `count` is the number of all items, if `items` are only the first ones.
    """
    shown = separator.join(items[:shown_max])
    rest = (count or len(items)) - shown_max
    return f"{shown} + {rest} more..." if rest > 0 else shown or empty


def format_boolean(value: bool | None) -> str:
    return UNSET if value is None else str(value)


def format_containers(pod_spec: Mapping[str, Any]) -> tuple[str, str]:
    """Returns the names and the images of the containers, each separated by commas."""
    containers: Iterable[Mapping[str, Any]] = pod_spec.get("containers") or ()
    return ",".join(container.get("name", "") for container in containers), ",".join(
        container.get("image", "") for container in containers
    )
