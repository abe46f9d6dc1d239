"""Cron schedules, compared with the results of robfig/cron 3.0.1 and with a simple search."""

import re
from datetime import UTC, datetime, timedelta
from itertools import accumulate
from zoneinfo import ZoneInfo

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from k8sfromscratch.api import cron
from k8sfromscratch.api.cron import find_zone
from tests.support.effort import choose

START = datetime(2026, 3, 1, 12, 0, tzinfo=UTC)  # a Sunday


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("* * * * *", "2026-03-01 12:01"),
        ("*/15 * * * *", "2026-03-01 12:15"),
        ("5/20 * * * *", "2026-03-01 12:05"),
        ("0 0 * * *", "2026-03-02 00:00"),
        ("30 9-17/4 * * MON-FRI", "2026-03-02 09:30"),
        ("0 0 29 2 *", "2028-02-29 00:00"),
        ("0 0 13 * FRI", "2026-03-06 00:00"),
        ("0 0 1 * 0", "2026-03-08 00:00"),
        ("0 */24 * * *", "2026-03-02 00:00"),
        ("*/60 * * * *", "2026-03-01 13:00"),
        ("0 0 */2 * 1", "2026-03-02 00:00"),
        ("0 0 */2 * 5", "2026-03-03 00:00"),
        ("0 0 */1 * 5", "2026-03-06 00:00"),
        ("0 0 ? * 5", "2026-03-06 00:00"),
        ("0 0 1-31 * 5", "2026-03-02 00:00"),
        ("0 0 * * 6/1", "2026-03-07 00:00"),
        ("+7,,9, * * * *", "2026-03-01 12:07"),
        ("@every 1h30m", "2026-03-01 13:30"),
        ("@every 1.15h", "2026-03-01 13:09"),
        ("@every .5h", "2026-03-01 12:30"),
        ("@every 1900ms", "2026-03-01 12:00:01"),
        ("@every 0", "2026-03-01 12:00:01"),
        ("0 0 1,15 jan,Jul *", "2026-07-01 00:00"),
        ("@weekly", "2026-03-08 00:00"),
        ("@yearly", "2027-01-01 00:00"),
    ],
)
def test_next_scheduled_minute(text, expected):
    assert cron.parse_schedule(text).next_after(START) == datetime.fromisoformat(expected).replace(tzinfo=UTC)


def test_a_schedule_for_a_missing_day_never_runs():
    assert cron.parse_schedule("0 0 30 2 *").next_after(START) is None


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("* * * *", "expected exactly 5 fields"),
        ("60 * * * *", "end of range (60) above maximum (59): 60 in minute"),
        ("* * 0 * *", "beginning of range (0) below minimum (1): 0 in day of month"),
        ("* * * * 7", "end of range (7) above maximum (6): 7 in day of week"),
        ("* * * FOO *", "failed to parse int from FOO in month"),
        ("9-5 * * * *", "beginning of range (9) beyond end of range (5)"),
        ("*/0 * * * *", "step of range should be a positive number"),
        ("*/2/2 * * * *", "too many slashes"),
        ("1-2-3 * * * *", "too many hyphens"),
        pytest.param("9" * 5000 + " * * * *", "failed to parse int", id="long number"),
        (", * * * *", "no number in minute"),
        ("@every 1d", "failed to parse duration @every 1d"),
        ("@every 9999999h", "failed to parse duration"),
        ("@often", "unrecognized descriptor: @often"),
    ],
)
def test_errors_of_schedules_name_the_field(text, said):
    with pytest.raises(cron.InvalidSchedule, match=re.escape(said)):
        cron.parse_schedule(text)


@pytest.mark.parametrize(
    ("text", "start", "expected"),
    [
        ("30 2 * * *", "03-28 12:00", ["03-30 00:30", "03-31 00:30"]),
        ("30 2 * * *", "10-24 12:00", ["10-25 00:30", "10-25 01:30", "10-26 01:30"]),
        ("*/30 * * * *", "10-25 00:00", ["10-25 00:30", "10-25 01:00", "10-25 01:30", "10-25 02:00"]),
    ],
)
def test_time_zones_and_clock_changes(text, start, expected):
    """In 2026, Berlin's clocks go from 2:00 to 3:00 on 29 March, and back on 25 October. The table's times are UTC."""
    moment = datetime.fromisoformat(f"2026-{start}Z")
    for wanted in expected:
        moment = cron.parse_schedule(text).next_after(moment, ZoneInfo("Europe/Berlin"))
        assert moment == datetime.fromisoformat(f"2026-{wanted}Z")


fields = st.tuples(
    st.one_of(st.just("*"), st.integers(0, 59).map(str), st.integers(1, 59).map(lambda n: f"*/{n}")),
    st.one_of(
        st.just("*"),
        st.integers(0, 23).map(str),
        st.tuples(st.integers(0, 11), st.integers(12, 23)).map(lambda p: f"{p[0]}-{p[1]}"),
    ),
    st.one_of(st.just("*"), st.integers(1, 31).map(str)),
    st.just("*"),
    st.one_of(st.just("*"), st.integers(0, 6).map(str)),
)


@settings(max_examples=choose(20, search=150))
@given(fields, st.integers(0, 60 * 24 * 40))
def test_results_equal_those_of_a_simple_search(parts, offset):
    schedule = cron.parse_schedule(" ".join(parts))
    start = START + timedelta(minutes=offset)
    both = parts[2] != "*" and parts[4] != "*"

    def named(moment):
        days = (moment.day in schedule.days, moment.isoweekday() % 7 in schedule.weekdays)
        return (
            moment.minute in schedule.minutes and moment.hour in schedule.hours and (any(days) if both else all(days))
        )

    window = list(accumulate([timedelta(minutes=1)] * (60 * 24 * 9 - 1), initial=start))[1:]
    naive = [moment for moment in window if named(moment)]
    found = schedule.next_after(start)
    assert (found if found is not None and found <= window[-1] else None) == (naive[0] if naive else None)
    assert schedule.latest(start, window[-1]) == (naive[-1] if naive else None)
    assert schedule.count(start, window[-1], limit=50) == min(len(naive), 50)


def test_a_time_zone_with_thousands_of_parts_is_unknown():
    assert find_zone("a/" * 2000 + "a") is None
