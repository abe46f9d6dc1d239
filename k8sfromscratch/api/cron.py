"""Parses the schedules of CronJobs and computes their times, for validation and for the controller.

    ┌ minute 0-59  ┌ hour 0-23  ┌ day of month 1-31  ┌ month 1-12 or JAN-DEC  ┌ day of week 0-6 or SUN-SAT
    0             */6           *                    *                       MON-FRI

A field contains `*` (or `?`), numbers, ranges `a-b` and steps `/n`, separated by commas. A step may be longer than its
range. If both day fields are restricted, a day matches if one of them does; `*/2` is a restriction. A schedule can also
be a descriptor such as `@daily`, or an interval such as `@every 1h30m`.

The rules are those of robfig/cron 3.0.1, which upstream uses. One differs: a field that has only commas is rejected.
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import islice, takewhile
from typing import TypeAlias

from k8sfromscratch.api.times import parse_signed_duration_s
from k8sfromscratch.common.records import record

_DESCRIPTORS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_EVERY = "@every "
_INT64_MAX = 2**63 - 1
_INTEGER = re.compile(r"([+-]?)0*([0-9]{1,19})")
_MINUTE = timedelta(minutes=1)
_YEARS_AHEAD_MAX = 8
"""How far to search for the next time. There can be eight years between two 29 Februaries. A schedule without a time in
eight years, such as 30 February, never runs.
"""
_WINDOWS = tuple(timedelta(hours=hours) for hours in (1, 24, 24 * 31, 24 * 366, 24 * 366 * _YEARS_AHEAD_MAX))


class InvalidSchedule(ValueError):
    """The schedule cannot be parsed. The message names the problem and the field."""


@record
class Calendar:
    """A schedule of five fields, in local time.

    If a clock change skips a local time, the schedule skips it too. A repeated local time is scheduled twice.
    """

    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    is_either_day_enough: bool

    def next_after(self, moment: datetime, zone: tzinfo = UTC) -> datetime | None:
        """Returns the first scheduled time after `moment`, in UTC, or None if the schedule never runs."""
        return next(self._after(moment, zone), None)

    def latest(self, after: datetime, until: datetime, zone: tzinfo = UTC) -> datetime | None:
        """Returns the last scheduled time in (after, until], or None.

        Searches in windows of growing length that end at `until`. So the search stays short even if a whole year was
        missed.
        """
        for window in _WINDOWS:
            start = max(after, until - window)
            found = max(self._between(start, until, zone), default=None)
            if found is not None or start == after:
                return found
        return None

    def count(self, after: datetime, until: datetime, zone: tzinfo = UTC, *, limit: int) -> int:
        """Counts the scheduled times in (after, until], up to `limit`."""
        return sum(1 for _ in islice(self._between(after, until, zone), limit))

    def _between(self, after: datetime, until: datetime, zone: tzinfo) -> Iterator[datetime]:
        return takewhile(lambda moment: moment <= until, self._after(after, zone))

    def _after(self, start: datetime, zone: tzinfo) -> Iterator[datetime]:
        """Yields all scheduled times after `start`, in order. Skips whole months, days and hours that do not match."""
        moment = start.astimezone(UTC).replace(second=0, microsecond=0) + _MINUTE
        last_year = moment.year + _YEARS_AHEAD_MAX
        while moment.year <= last_year:
            local = moment.astimezone(zone)
            ahead = moment
            if local.month not in self.months:
                ahead = (local.replace(day=1, hour=0, minute=0) + timedelta(days=32)).replace(day=1)
            elif not self._matches_day(local):
                ahead = local.replace(hour=0, minute=0) + timedelta(days=1)
            elif local.hour not in self.hours:
                ahead = moment + (60 - local.minute) * _MINUTE
            elif local.minute in self.minutes:
                yield moment
                last_year = moment.year + _YEARS_AHEAD_MAX
            moment = max(ahead.astimezone(UTC), moment + _MINUTE)

    def _matches_day(self, local: datetime) -> bool:
        by_month, by_week = local.day in self.days, local.isoweekday() % 7 in self.weekdays
        return (by_month or by_week) if self.is_either_day_enough else (by_month and by_week)


@record
class Interval:
    """A schedule `@every DURATION`, with the methods of `Calendar`. The periods start at the time that is passed first."""

    period: timedelta

    def next_after(self, moment: datetime, zone: tzinfo = UTC) -> datetime | None:
        return moment + self.period

    def latest(self, after: datetime, until: datetime, zone: tzinfo = UTC) -> datetime | None:
        periods = (until - after) // self.period
        return after + periods * self.period if periods > 0 else None

    def count(self, after: datetime, until: datetime, zone: tzinfo = UTC, *, limit: int) -> int:
        return min(max((until - after) // self.period, 0), limit)


Schedule: TypeAlias = Calendar | Interval


@record
class _Field:
    name: str
    lowest: int
    highest: int
    words: tuple[str, ...] = ()
    """Names of the numbers from `lowest` on."""


_FIELDS = (
    _Field("minute", 0, 59),
    _Field("hour", 0, 23),
    _Field("day of month", 1, 31),
    _Field("month", 1, 12, ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")),
    _Field("day of week", 0, 6, ("sun", "mon", "tue", "wed", "thu", "fri", "sat")),
)


def parse_schedule(text: str) -> Schedule:
    """Parses `spec.schedule` of a CronJob. Raises InvalidSchedule."""
    if text.startswith(_EVERY):
        return _parse_interval(text)
    if text.startswith("@") and text not in _DESCRIPTORS:
        raise InvalidSchedule(f"unrecognized descriptor: {text}")
    texts = _DESCRIPTORS.get(text, text).split()
    if len(texts) != len(_FIELDS):
        raise InvalidSchedule(f"expected exactly 5 fields, found {len(texts)}: [{' '.join(texts)}]")
    (minutes, _), (hours, _), (days, is_any_day), (months, _), (weekdays, is_any_weekday) = map(
        _parse_field, _FIELDS, texts
    )
    return Calendar(minutes, hours, days, months, weekdays, is_either_day_enough=not (is_any_day or is_any_weekday))


def _parse_interval(text: str) -> Interval:
    """The period has whole seconds, and at least one. This also holds for a negative duration."""
    duration = text.removeprefix(_EVERY)
    error = InvalidSchedule(f'failed to parse duration {text}: time: invalid duration "{duration}"')
    try:
        period_s = parse_signed_duration_s(duration)
    except ValueError as cause:
        raise error from cause
    if abs(period_s) * 1e9 > _INT64_MAX:
        raise error
    return Interval(timedelta(seconds=max(int(round(period_s, 9)), 1)))


def _parse_field(field: _Field, text: str) -> tuple[frozenset[int], bool]:
    """Returns the numbers of a field, and whether it is unrestricted."""
    numbers: set[int] = set()
    is_unrestricted = False
    for part in dict.fromkeys(filter(None, text.split(","))):
        values, has_star = _parse_part(field, part)
        numbers.update(values)
        is_unrestricted |= has_star and values.step == 1
    if not numbers:
        raise InvalidSchedule(f"no number in {field.name}")
    return frozenset(numbers), is_unrestricted


def _parse_part(field: _Field, part: str) -> tuple[range, bool]:
    """Returns the numbers of `*`, `a` or `a-b` with an optional step, and whether the part starts with a star."""

    def reject(problem: str) -> InvalidSchedule:
        return InvalidSchedule(f"{problem}: {part} in {field.name}")

    span, *steps = part.split("/")
    ends = span.split("-")
    has_star = ends[0] in ("*", "?")
    if has_star:
        first, last = field.lowest, field.highest
    elif len(ends) > 2:
        raise reject("too many hyphens")
    else:
        first = _parse_value(field, ends[0])
        last = _parse_value(field, ends[1]) if len(ends) == 2 else field.highest if steps else first
    if len(steps) > 1:
        raise reject("too many slashes")
    step = _parse_integer(field, steps[0]) if steps else 1
    if first < field.lowest:
        raise reject(f"beginning of range ({first}) below minimum ({field.lowest})")
    if last > field.highest:
        raise reject(f"end of range ({last}) above maximum ({field.highest})")
    if first > last:
        raise reject(f"beginning of range ({first}) beyond end of range ({last})")
    if step <= 0:
        raise reject("step of range should be a positive number")
    return range(first, last + 1, step), has_star


def _parse_value(field: _Field, text: str) -> int:
    return (
        field.lowest + field.words.index(text.lower()) if text.lower() in field.words else _parse_integer(field, text)
    )


def _parse_integer(field: _Field, text: str) -> int:
    found = _INTEGER.fullmatch(text)
    if found is None or int(found[2]) > _INT64_MAX:
        raise InvalidSchedule(f"failed to parse int from {text} in {field.name}")
    return int(found[1] + found[2])


_ZONE_CHARS_MAX = 100
"""Real names have at most 40. Python imports a package for each part of an unknown name, by recursion."""


def find_zone(name: str | None) -> tzinfo | None:
    """Returns the zone of `spec.timeZone` from the machine's time zone data, or None if it is unknown.

    The default is UTC, so that the schedule does not depend on the leader's machine.
    """
    if name is None:
        return UTC
    if len(name) > _ZONE_CHARS_MAX:
        return None
    from zoneinfo import ZoneInfo, ZoneInfoNotFoundError  # few CronJobs have a time zone

    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        return None


def find_time_zone_error(name: str) -> str | None:
    """Returns the error message for an invalid time zone, or None.

    On machines without time zone data, all names are valid here, and the controller reports unknown ones.
    """
    if not name or name.lower() == "local":
        return "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"
    if find_zone(name) is not None or find_zone("UTC") is None:
        return None
    return f"unknown time zone {name}"
