from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.kubelet.decisions.logs import (
    LogFilter,
    MalformedLog,
    parse_line,
    parse_timestamp,
    tail_offset,
)

LOG = (
    b"2026-01-02T03:04:05.000000001Z stdout F one\n"
    b"2026-01-02T03:04:06.000000001Z stderr F two\n"
    b"2026-01-02T03:04:07.000000001Z stdout P thr\n"
    b"2026-01-02T03:04:07.000000002Z stdout F ee\n"
    b"2026-01-02T03:04:08Z stdout F \n"
)


def test_the_output_equals_that_of_the_container():
    assert LogFilter().feed(LOG) == b"one\ntwo\nthree\n\n"


def test_each_line_has_one_timestamp():
    lines = LogFilter(timestamps=True).feed(LOG).splitlines()
    assert lines[0] == b"2026-01-02T03:04:05.000000001Z one"
    assert lines[2] == b"2026-01-02T03:04:07.000000001Z three"


def test_since_limit_and_stream():
    assert LogFilter(since=datetime(2026, 1, 2, 3, 4, 7, tzinfo=UTC)).feed(LOG) == b"three\n\n"
    assert LogFilter(stream="stderr").feed(LOG) == b"two\n"
    limited = LogFilter(limit_bytes=6)
    assert limited.feed(LOG) == b"one\ntw"
    assert limited.exhausted
    assert limited.feed(LOG) == b""


@given(st.integers(0, len(LOG)), st.integers(0, len(LOG)))
def test_the_result_does_not_depend_on_the_size_of_the_chunks(a, b):
    first, second = sorted((a, b))
    log_filter = LogFilter(timestamps=True)
    out = log_filter.feed(LOG[:first]) + log_filter.feed(LOG[first:second]) + log_filter.feed(LOG[second:])
    assert out == LogFilter(timestamps=True).feed(LOG)


@pytest.mark.parametrize("lines", range(7))
def test_the_tail_has_the_requested_number_of_records(lines):
    assert LOG[tail_offset(LOG, lines) :].count(b"\n") == min(lines, 5)


def test_times_with_any_fraction_and_zone():
    assert parse_timestamp("2026-01-02T03:04:05.123456789+01:00").isoformat() == "2026-01-02T03:04:05.123456+01:00"
    assert parse_timestamp("2026-01-02T03:04:05.1Z").microsecond == 100000


@pytest.mark.parametrize("line", [b"", b"nonsense", b"2026-01-02T03:04:05Z stdin F x"])
def test_invalid_records_are_rejected(line):
    with pytest.raises(MalformedLog):
        parse_line(line)


@given(st.binary(max_size=200))
def test_any_input_is_parsed_or_rejected(data):
    try:
        out = LogFilter(since=datetime(2026, 1, 1, tzinfo=UTC)).feed(data + b"\n")
    except MalformedLog:
        return
    assert isinstance(out, bytes)
