"""Counts of probe results in intervals."""

from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.core.sla.measurements import Count, Result, add_results, format_counts, read_counts, sum_counts

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)


def add(counts, second, *results, boundary=0, length_s=60.0):
    at = NOW + timedelta(seconds=second)
    return add_results(counts, results, at, NOW + timedelta(seconds=boundary), length_s, 6)


def test_an_interval_collects_results_until_its_end():
    good, bad = Result("a", True, 0.1), Result("a", False, 0.3)
    counts = add(add(add([], 0, good), 9, bad), 10, good)
    assert counts == [Count(NOW, "a", 2, 1, 400_000), Count(NOW + timedelta(seconds=10), "a", 1, 0, 100_000)]
    assert sum_counts(counts).latency_s == 0.5 / 3


def test_an_interval_begins_with_each_release_and_action():
    good = Result("a", True, 0.1)
    counts = add(add([], 0, good), 5, good, boundary=5)
    assert [count.since for count in counts] == [NOW, NOW + timedelta(seconds=5)]
    assert sum_counts(counts, since=NOW + timedelta(seconds=5)).requests == 1


@given(st.lists(st.tuples(st.integers(0, 30), st.sampled_from("ab"), st.booleans()), max_size=60))
def test_the_counts_equal_those_of_a_simple_list(steps):
    """The status has a bounded size, and loses at most the results of one interval too early or too late."""
    counts, results, second = [], [], 0
    for pause, template, is_success in steps:
        second += pause
        counts = read_counts(format_counts(add(counts, second, Result(template, is_success, 0.001))))
        results.append((second, is_success))
        assert len(counts) <= 2 * 7
    total = sum_counts(counts)
    certain = [is_success for at, is_success in results if at >= second - 50 and at > second - 60]
    possible = [is_success for at, is_success in results if at > second - 60]
    assert len(certain) <= total.requests <= len(possible)
    assert total.failures <= possible.count(False)
