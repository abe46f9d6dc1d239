"""Counts the results of probes in intervals, separately for each pod template.

    since   template    requests  failures
    12:00   6d4cf56db6  120       0
    12:05   6d4cf56db6  80        0
    12:05   7c9f8b5d4   40        31          ◄─ the newest release
    12:06   7c9f8b5d4   12        12          ◄─ an interval also begins with each release and each action

A decision can therefore ignore what happened before the present release or the last action. Two lists have intervals of
different length: `window` serves the error budget, and `recent` serves decisions.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.api.times import format_time, parse_time
from k8sfromscratch.common.records import record

WINDOW_INTERVALS = 12
RECENT_INTERVALS = 5
RECENT_S = 300.0


@record
class Result:
    """The result of one probe. `template` is the label pod-template-hash of the pod, or "" for another pod."""

    template: str
    is_success: bool
    duration_s: float


@record
class Count:
    """The results for one template in one interval, or their total."""

    since: datetime
    template: str = ""
    requests: int = 0
    failures: int = 0
    microseconds: int = 0
    """Sum of the requests' times."""

    @property
    def failed_share(self) -> float:
        return self.failures / self.requests if self.requests else 0.0

    @property
    def latency_s(self) -> float:
        """Average time of a request."""
        return self.microseconds / self.requests / 1e6 if self.requests else 0.0

    def plus(self, other: "Count") -> "Count":
        return replace(
            self,
            requests=self.requests + other.requests,
            failures=self.failures + other.failures,
            microseconds=self.microseconds + other.microseconds,
        )


def add_results(
    counts: Sequence[Count],
    results: Iterable[Result],
    now: datetime,
    boundary: datetime,
    length_s: float,
    intervals: int,
) -> list[Count]:
    """Returns the counts with new results and without those that are older than `length_s`.

    There are `intervals` intervals in this time, and one more begins at `boundary`.
    """
    kept = [count for count in counts if count.since > now - timedelta(seconds=length_s)]
    started = max((count.since for count in kept), default=None)
    if started is None or started < boundary or now - started >= timedelta(seconds=length_s / intervals):
        started = now
    by_key = {(count.since, count.template): count for count in kept}
    for result in results:
        one = Count(started, result.template, 1, int(not result.is_success), round(result.duration_s * 1e6))
        present = by_key.get((started, result.template))
        by_key[started, result.template] = one if present is None else present.plus(one)
    return list(by_key.values())


def sum_counts(counts: Iterable[Count], *, template: str | None = None, since: datetime | None = None) -> Count:
    """Returns the total of the intervals that began at `since` or later, for one template or for all."""
    total: Count | None = None
    for count in counts:
        if (template is None or count.template == template) and (since is None or count.since >= since):
            total = count if total is None else total.plus(count)
    return total or Count(datetime.min)


def read_counts(entries: Iterable[Mapping[str, Any]] | None) -> list[Count]:
    """Reads the counts from the status."""
    return [
        Count(
            parse_time(entry["since"]),
            entry["template"],
            entry["requests"],
            entry["failures"],
            entry["microseconds"],
        )
        for entry in entries or ()
    ]


def format_counts(counts: Iterable[Count]) -> list[dict[str, Any]]:
    return [
        {
            "since": format_time(count.since),
            "template": count.template,
            "requests": count.requests,
            "failures": count.failures,
            "microseconds": count.microseconds,
        }
        for count in counts
    ]
