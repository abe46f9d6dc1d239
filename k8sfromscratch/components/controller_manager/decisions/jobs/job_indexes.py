"""Sets of completion indexes, stored as ranges. A Job can have two billion indexes, so no operation lists all of them.

text       0-2,5,6
ranges     range(0, 3), range(5, 7)     sorted, not empty, with a gap between each two
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from operator import attrgetter

_START = attrgetter("start")


class Indexes:
    """An immutable set of indexes."""

    def __init__(self, ranges: Iterable[range] = ()) -> None:
        self._ranges: list[range] = []
        for each in sorted(filter(None, ranges), key=_START):
            if self._ranges and each.start <= self._ranges[-1].stop:
                self._ranges[-1] = range(self._ranges[-1].start, max(self._ranges[-1].stop, each.stop))
            else:
                self._ranges.append(each)

    @classmethod
    def of(cls, indexes: Iterable[int | None]) -> "Indexes":
        """Returns a set of single indexes. Ignores None."""
        return cls(range(index, index + 1) for index in indexes if index is not None)

    @classmethod
    def parse(cls, text: str) -> "Indexes":
        """Parses a text such as `0-2,5`."""
        parts = (part.partition("-") for part in text.split(",") if part)
        return cls(range(int(first), int(last or first) + 1) for first, _, last in parts)

    def __str__(self) -> str:
        """Returns a text such as `0-2,4,5`. A range in it has at least three indexes."""
        return ",".join(f"{each[0]}-{each[-1]}" if each[2:] else ",".join(map(str, each)) for each in self._ranges)

    def __len__(self) -> int:
        return sum(map(len, self._ranges))

    def __contains__(self, index: int | None) -> bool:
        place = 0 if index is None else bisect_right(self._ranges, index, key=_START)
        return place > 0 and index in self._ranges[place - 1]

    def __iter__(self) -> Iterator[int]:
        """Yields the indexes in ascending order."""
        for each in self._ranges:
            yield from each

    def __or__(self, other: "Indexes") -> "Indexes":
        return Indexes([*self._ranges, *other._ranges])

    def __sub__(self, other: "Indexes") -> "Indexes":
        end = self._ranges[-1].stop if self._ranges else 0
        return (self.find_missing(end) | other).find_missing(end)

    def find_missing(self, end: int) -> "Indexes":
        """Returns the indexes from 0 to `end` - 1 that the set does not contain."""
        starts = [0, *(each.stop for each in self._ranges)]
        stops = [*(min(each.start, end) for each in self._ranges), end]
        return Indexes(map(range, starts, stops))

    def keep_below(self, end: int) -> "Indexes":
        return Indexes(range(each.start, min(each.stop, end)) for each in self._ranges)
