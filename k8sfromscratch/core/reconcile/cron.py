"""Parses cron schedules and computes their next and latest times.

    ┌ minute 0-59  ┌ hour 0-23  ┌ day of month 1-31  ┌ month 1-12 or JAN-DEC  ┌ day of week 0-7 or SUN-SAT
    0             */6           *                    *                       MON-FRI

A field contains `*` (or `?`), numbers, ranges `a-b` and steps `/n`, separated by commas. Day 0 and day 7 are Sunday. If
both the day of month and the day of week are restricted, a day matches if one of them does. `@hourly`, `@daily`
(`@midnight`), `@weekly`, `@monthly` and `@yearly` (`@annually`) are supported; `@every` is not.
"""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, tzinfo

from k8sfromscratch.api.records import record

_MONTHS = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_DAYS = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")
_ALIASES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_YEARS_AHEAD_MAX = 8
"""How far to search for the next time. There can be eight years between two 29 Februaries. A schedule without a time in
eight years, such as 30 February, never runs.
"""
_WINDOWS = tuple(timedelta(hours=hours) for hours in (1, 24, 24 * 31, 24 * 366, 24 * 366 * _YEARS_AHEAD_MAX))


class InvalidSchedule(ValueError):
    """The schedule cannot be parsed. The message names the field and the problem."""


@record
class Schedule:
    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    any_day: bool
    """True if the day of month or the day of week is `*`. Then a day must match both fields."""

    def next_after(self, moment: datetime, zone: tzinfo = UTC) -> datetime | None:
        """Returns the first scheduled minute after `moment`, in UTC, or None if the schedule never runs.

        The schedule applies to the local time of `zone`.
        """
        return next(self._after(moment, zone), None)

    def latest(self, after: datetime, until: datetime, zone: tzinfo = UTC) -> datetime | None:
        """Returns the last scheduled minute in (after, until], or None.

        Searches in windows of growing length that end at `until`. So the search stays short even if a whole year was
        missed.
        """
        for window in _WINDOWS:
            start = max(after, until - window)
            found = None
            for moment in self._after(start, zone):
                if moment > until:
                    break
                found = moment
            if found is not None or start == after:
                return found
        return None

    def count(self, after: datetime, until: datetime, zone: tzinfo = UTC, *, limit: int) -> int:
        """Counts the scheduled minutes in (after, until], up to `limit`."""
        total = 0
        for moment in self._after(after, zone):
            if moment > until or total == limit:
                break
            total += 1
        return total

    def _after(self, moment: datetime, zone: tzinfo) -> Iterator[datetime]:
        """Yields all scheduled minutes after `moment`, in increasing order.

        Advances the local time and skips months, days and hours that do not match. The order holds even if a clock
        change skips or repeats an hour.
        """
        local = moment.astimezone(zone).replace(tzinfo=None, second=0, microsecond=0) + timedelta(minutes=1)
        last = moment
        end = local.year + _YEARS_AHEAD_MAX
        while local.year <= end:
            if local.month not in self.months:
                local = (local.replace(day=1, hour=0, minute=0) + timedelta(days=32)).replace(day=1)
            elif not self._on_day(local):
                local = local.replace(hour=0, minute=0) + timedelta(days=1)
            elif local.hour not in self.hours:
                local = local.replace(minute=0) + timedelta(hours=1)
            elif local.minute not in self.minutes:
                local += timedelta(minutes=1)
            else:
                found = local.replace(tzinfo=zone).astimezone(UTC)
                if found > last:
                    yield found
                    last = found
                    end = local.year + _YEARS_AHEAD_MAX
                local += timedelta(minutes=1)

    def _on_day(self, local: datetime) -> bool:
        by_month, by_week = local.day in self.days, local.isoweekday() % 7 in self.weekdays
        return (by_month and by_week) if self.any_day else (by_month or by_week)


def parse_schedule(text: str) -> Schedule:
    """Parses the five fields of a schedule. Raises InvalidSchedule."""
    fields = _ALIASES.get(text.strip(), text).split()
    if len(fields) != 5:
        raise InvalidSchedule(f"expected exactly 5 fields, found {len(fields)}: {text!r}")
    minute, hour, day, month, weekday = fields
    weekdays = frozenset(number % 7 for number in _parse_field("day of week", weekday, 0, 7, _DAYS))
    return Schedule(
        _parse_field("minute", minute, 0, 59),
        _parse_field("hour", hour, 0, 23),
        _parse_field("day of month", day, 1, 31),
        _parse_field("month", month, 1, 12, _MONTHS),
        weekdays,
        any_day=_has_star(day) or _has_star(weekday),
    )


def _has_star(field: str) -> bool:
    return any(part.partition("/")[0] in ("*", "?") for part in field.split(","))


def _parse_field(field_name: str, text: str, low: int, high: int, names: tuple[str, ...] = ()) -> frozenset[int]:
    numbers: set[int] = set()
    for part in dict.fromkeys(text.split(",")):
        span, slash, step_text = part.partition("/")
        step = _parse_number(field_name, step_text, 1, high, ()) if slash else 1
        if span in ("*", "?"):
            first, last = low, high
        else:
            first_text, dash, last_text = span.partition("-")
            first = _parse_number(field_name, first_text, low, high, names)
            last = _parse_number(field_name, last_text, low, high, names) if dash else (high if slash else first)
        if first > last:
            raise InvalidSchedule(f"{field_name}: the range {span!r} ends before it begins")
        numbers.update(range(first, last + 1, step))
    return frozenset(numbers)


def _parse_number(field_name: str, text: str, low: int, high: int, names: tuple[str, ...]) -> int:
    if text.upper() in names:
        return names.index(text.upper()) + low if low else names.index(text.upper())
    if not (text.isascii() and text.isdigit()):
        raise InvalidSchedule(f"{field_name}: {text!r} is not a number")
    if not low <= int(text) <= high:
        raise InvalidSchedule(f"{field_name}: {text} is not between {low} and {high}")
    return int(text)
