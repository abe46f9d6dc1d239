"""Lines of logs, and readers that continue after an interruption."""

from datetime import UTC, datetime

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.log_collector.decisions.log_lines import (
    NS,
    Cursor,
    Line,
    format_second,
    parse_container_line,
    parse_journal_line,
)

NOW = datetime(2026, 3, 1, tzinfo=UTC)
MINUTE_NS = int(datetime(2026, 2, 28, 23, 59, tzinfo=UTC).timestamp()) * NS


def test_times_of_containers_have_nanoseconds_and_zones():
    assert parse_container_line(b"2026-02-28T23:59:00.000000001Z a b") == Line(MINUTE_NS + 1, "a b")
    assert parse_container_line(b"2026-03-01T00:59:00.5+01:00 ") == Line(MINUTE_NS + NS // 2, "")
    assert parse_container_line(b"failed to read the log") is None


def test_times_of_journals_have_no_year():
    assert parse_journal_line(b"Feb 28 23:59:00.000001 n1 kubelet[3]: a: b", NOW) == Line(
        MINUTE_NS + 1000, "kubelet[3]: a: b"
    )
    december = parse_journal_line(b"Dec 31 00:00:00.000000 n1 kubelet[3]: a", NOW)
    assert december is not None and format_second(december.time_ns) == "2025-12-31T00:00:00Z"
    for text in (b"-- No entries --", b"Feb 31 00:00:00.000000 n1 kubelet: a", b""):
        assert parse_journal_line(text, NOW) is None


def test_lines_before_the_requested_tail_stay_hidden():
    log = [Line(10 * NS + number, "a") for number in range(5)]
    cursor = Cursor()
    cursor.begin_request(has_tail=True)
    assert [cursor.accept(line) for line in log[3:4]] == [True]
    cursor.begin_request()
    assert [cursor.accept(line) for line in log] == [False, False, False, False, True]


@given(
    st.lists(st.tuples(st.integers(0, NS), st.sampled_from("ab")), max_size=40),
    st.lists(st.integers(0, 40), max_size=5),
)
def test_interrupted_readers_lose_and_repeat_no_line(steps, interruptions):
    """The log contains equal lines, and lines whose times differ by less than the overlap in the wrong order."""
    log, time_ns = [], 10 * NS
    for pause_ns, text in steps:
        time_ns += pause_ns
        log.append(Line(time_ns - pause_ns // 2 * (text == "b"), text))
    cursor, received = Cursor(), []
    for end in [*sorted(interruptions), len(log)]:
        since = cursor.begin_request()
        received += [line for line in log[:end] if format_second(line.time_ns) >= since and cursor.accept(line)]
    assert received == log
