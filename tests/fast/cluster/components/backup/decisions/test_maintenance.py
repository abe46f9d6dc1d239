"""A large volume's repository is verified and pruned in batches, and never waits long for it."""

import pytest

from k8sfromscratch.components.backup.decisions.maintenance import DAY_S, SMALL_BYTES, is_due
from k8sfromscratch.core.lifecycle.backups import select_kept

HOUR_S = 3600


def run_schedule(period_s, runs, keep):
    """Returns the times of the maintenance, and the most expired copies that a run has left."""
    times_s, maintained_s, left = [], [], 0
    for now_s in range(0, runs * period_s, period_s):
        times_s.append(now_s)
        kept_s = select_kept(times_s, keep, 7)
        if is_due(times_s, len(times_s) - len(kept_s), keep, SMALL_BYTES, has_failed=False):
            times_s = sorted(kept_s)
            maintained_s.append(now_s)
        left = max(left, len(times_s) - len(kept_s))
    return maintained_s, left


def test_hourly_backups_are_maintained_a_few_times_each_day():
    maintained_s, left = run_schedule(HOUR_S, 10 * 24, keep=24)
    days = [time_s // DAY_S for time_s in maintained_s]
    assert {days.count(day) for day in range(10)} <= {1, 2, 3, 4} and maintained_s[0] == 0
    assert left == 6


@pytest.mark.parametrize(("period_s", "keep"), [(60, 24), (60, 2), (DAY_S, 24)])
def test_expired_copies_never_exceed_a_quarter_of_the_kept_ones(period_s, keep):
    assert run_schedule(period_s, 300, keep)[1] <= keep // 4


def test_a_failure_and_a_small_volume_do_not_wait():
    times_s = [0, HOUR_S]
    assert not is_due(times_s, 0, 24, SMALL_BYTES, has_failed=False)
    assert is_due(times_s, 0, 24, SMALL_BYTES, has_failed=True)
    assert is_due(times_s, 0, 24, SMALL_BYTES - 1, has_failed=False)
