"""The loop with which the provisioner waits and retries."""

from k8sfromscratch.machine_tool.waiting import FOREVER, Clock, wait_until


class CountingClock(Clock):
    def __init__(self) -> None:
        self.now_s = 100.0
        self.pauses_s: list[float] = []

    def monotonic(self) -> float:
        return self.now_s

    def sleep(self, duration_s: float) -> None:
        self.pauses_s.append(duration_s)
        self.now_s += duration_s


def test_attempts_start_at_once_and_end_after_the_deadline() -> None:
    clock = CountingClock()
    reports_s: list[float] = []
    attempts = clock.repeat(5, 2, progress=lambda: reports_s.append(clock.now_s))
    assert [(each.waited_s, each.is_last) for each in attempts] == [(0, False), (2, False), (4, False), (6, True)]
    assert reports_s == [100, 102, 104]
    assert clock.pauses_s == [2, 2, 2]


def test_an_attempt_that_ends_after_the_deadline_is_the_last() -> None:
    clock = CountingClock()
    for _ in clock.repeat(5, 1):
        clock.now_s += 6
    assert (clock.now_s, clock.pauses_s) == (106, [])


def test_a_caller_that_reads_is_last_always_sees_the_last_attempt() -> None:
    clock = CountingClock()
    seen = []
    for attempt in clock.repeat(5, 1):
        seen.append(attempt.is_last)
        clock.now_s += 6
    assert seen == [False, True]


def test_an_attempt_can_change_its_pause() -> None:
    clock = CountingClock()
    for took_s, attempt in zip((3, 0, 0), clock.repeat(FOREVER, 1), strict=False):
        clock.now_s += took_s
        attempt.pause_s += attempt.took_s
    assert clock.pauses_s == [4, 1]


def test_wait_until_reports_whether_the_condition_holds() -> None:
    assert wait_until([1, 0, 0].pop, FOREVER, 0)
    assert not wait_until(lambda: False, 0, 3600)
