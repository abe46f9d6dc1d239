"""Key ranges as half-open intervals: merges them, tests whether they cover a range, and finds those with a key.

[b"a", b"c") and [b"b", b"f")   merged: [b"a", b"f"), which covers [b"b", b"d")
"""

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import Generic, NamedTuple, TypeVar

REBUILD_MIN = 16
"""The number of intervals that are searched one by one before sorting them is worth the time."""


class Interval(NamedTuple):
    """All keys from `start` (included) to `end` (excluded). If `end` is None, the interval has no upper limit."""

    start: bytes
    end: bytes | None

    @classmethod
    def from_range(cls, key: bytes, range_end: bytes) -> "Interval":
        """Converts etcd's `range_end`: b"" means only the key itself, b"\\0" means all keys from `key` on."""
        if not range_end:
            return cls(key, key + b"\0")
        return cls(key, None if range_end == b"\0" else range_end)


def merge_intervals(intervals: Iterable[Interval]) -> list[Interval]:
    """Returns the smallest sorted list of intervals that contains the same keys. Empty intervals are dropped."""
    found: list[Interval] = []
    for each in sorted((i for i in intervals if i.end is None or i.start < i.end), key=lambda i: i.start):
        last = found[-1] if found else None
        if last is not None and (last.end is None or each.start <= last.end):
            if last.end is not None and (each.end is None or each.end > last.end):
                found[-1] = Interval(last.start, each.end)
        else:
            found.append(each)
    return found


def covers(intervals: Sequence[Interval], wanted: Interval) -> bool:
    """Returns whether one of these merged intervals contains all of `wanted`."""
    at = bisect_right(intervals, wanted.start, key=lambda i: i.start) - 1
    if at < 0:
        return False
    end = intervals[at].end
    return end is None or (wanted.end is not None and wanted.end <= end)


T = TypeVar("T", bound=Hashable)


class IntervalMap(Generic[T]):
    """Maps intervals to values and finds the values of all intervals that contain a key. An event finds its few
    watchers this way among thousands.

    The distinct intervals are in a list, sorted by their start. The list is searched as a binary tree: its middle is
    the root, its halves are the subtrees. `_reach` contains the highest end in each subtree. A search skips a subtree
    that ends before the key, and everything to the right of a start after the key:

            [b, c)          sorted  [b, c)  [d, h)  [e, f)      which intervals contain e?
            [d, h)          reach     c       h       f           root [d, h): contains e
            [e, f)                                                left [b, c): reach c, skipped
                                                                  right [e, f): contains e

    invariant: `_values` is correct at any time. The tree may still have intervals without values, and lacks those in
    `_added`. It is rebuilt when there are many of either. Changes are therefore cheap, and a search takes logarithmic
    time plus the number of results.
    """

    def __init__(self) -> None:
        self._values: dict[Interval, set[T]] = {}
        self._sorted: list[Interval] = []
        self._reach: list[bytes | None] = []
        self._known: set[Interval] = set()
        """The intervals in the tree or in `_added`."""
        self._added: list[Interval] = []

    def add(self, interval: Interval, value: T) -> None:
        alike = self._values.get(interval)
        if alike is None:
            alike = self._values[interval] = set()
            if interval not in self._known:
                self._known.add(interval)
                self._added.append(interval)
        alike.add(value)

    def discard(self, interval: Interval, value: T) -> None:
        alike = self._values.get(interval)
        if alike is not None:
            alike.discard(value)
            if not alike:
                del self._values[interval]

    def at(self, key: bytes) -> list[T]:
        """Returns the values of all intervals that contain the key."""
        if len(self._added) > REBUILD_MIN + len(self._values) // 8 or len(self._known) > REBUILD_MIN + 2 * len(
            self._values
        ):
            self._build()
        found: list[T] = []
        for interval in self._added:
            if interval.start <= key and (interval.end is None or key < interval.end):
                found += self._values.get(interval, ())
        self._find(key, 0, len(self._sorted), found)
        return found

    def __len__(self) -> int:
        return sum(map(len, self._values.values()))

    def __iter__(self) -> Iterator[T]:
        for alike in self._values.values():
            yield from alike

    def _find(self, key: bytes, low: int, high: int, found: list[T]) -> None:
        while low < high:
            middle = (low + high) // 2
            reach = self._reach[middle]
            if reach is not None and reach <= key:
                return
            self._find(key, low, middle, found)
            start, end = self._sorted[middle]
            if start > key:
                return
            if end is None or key < end:
                found += self._values.get(self._sorted[middle], ())
            low = middle + 1

    def _build(self) -> None:
        self._sorted, self._known, self._added = sorted(self._values, key=lambda i: i.start), set(self._values), []
        self._reach = [interval.end for interval in self._sorted]
        self._fill_reach(0, len(self._sorted))

    def _fill_reach(self, low: int, high: int) -> None:
        """Computes the highest end in each subtree; None means no upper limit."""
        middle = (low + high) // 2
        for lower, upper in ((low, middle), (middle + 1, high)):
            if lower < upper:
                self._fill_reach(lower, upper)
                mine, theirs = self._reach[middle], self._reach[(lower + upper) // 2]
                self._reach[middle] = None if mine is None or theirs is None else max(mine, theirs)
