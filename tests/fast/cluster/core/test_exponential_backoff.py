import pytest

from k8sfromscratch.core.backoff import backoff_s, pace_s


def test_the_delay_doubles_up_to_its_limit() -> None:
    assert [backoff_s(1.0, 10.0, doublings) for doublings in range(-1, 6)] == [1, 1, 2, 4, 8, 10, 10]
    assert backoff_s(3.0, 10.0) == 6


@pytest.mark.parametrize("doublings", [1023, 1024, 1025, 2**31, 10**30])
def test_no_number_of_failures_overflows(doublings: int) -> None:
    assert backoff_s(10.0, 600.0, doublings) == 600


@pytest.mark.parametrize(
    ("pause_s", "took_s", "paced_s"), [(0.2, 0.01, 0.2), (0.2, 0.5, 4.5), (1, 60, 5), (10, 60, 10)]
)
def test_slow_polls_become_rarer(pause_s: float, took_s: float, paced_s: float) -> None:
    assert pace_s(pause_s, took_s) == paced_s
