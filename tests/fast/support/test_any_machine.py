"""A slow machine must not change the result of a property test."""

import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

LONGER_THAN_A_DEADLINE_S = 0.25


def test_an_example_has_no_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulates a long pause in the middle of an example. Hypothesis reads this clock."""
    clock, away_s = time.perf_counter, 0.0

    @settings(max_examples=3)
    @given(st.integers())
    def holds(number: int) -> None:
        nonlocal away_s
        away_s += LONGER_THAN_A_DEADLINE_S

    monkeypatch.setattr(time, "perf_counter", lambda: clock() + away_s)
    holds()
