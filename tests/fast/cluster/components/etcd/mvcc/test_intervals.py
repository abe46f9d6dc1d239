"""IntervalMap finds the intervals that contain a key. The tests compare it with a search through all intervals."""

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.etcd.mvcc.intervals import Interval, IntervalMap

KEYS = st.binary(max_size=2)
INTERVALS = st.builds(Interval, KEYS, st.none() | KEYS)
CHANGES = st.lists(st.tuples(st.booleans(), INTERVALS, st.integers(0, 3)), max_size=120)


@given(CHANGES, st.lists(KEYS, min_size=1, max_size=5))
def test_interval_map_matches_a_linear_search(changes: list[tuple[bool, Interval, int]], keys: list[bytes]) -> None:
    ours: IntervalMap[tuple[Interval, int]] = IntervalMap()
    model: set[tuple[Interval, int]] = set()
    for number, (added, interval, value) in enumerate(changes):
        if added:
            ours.add(interval, (interval, value))
            model.add((interval, value))
        else:
            ours.discard(interval, (interval, value))
            model.discard((interval, value))
        if number % 7 == 0 or number == len(changes) - 1:
            assert len(ours) == len(model) and set(ours) == model
            for key in keys:
                found = ours.at(key)
                holding = {
                    each for each in model if each[0].start <= key and (each[0].end is None or key < each[0].end)
                }
                assert len(found) == len(holding) and set(found) == holding, key


def test_search_compares_only_few_of_many_intervals() -> None:
    looked = 0

    class Counted(bytes):
        def __le__(self, other: bytes) -> bool:
            nonlocal looked
            looked += 1
            return bytes(self) <= bytes(other)

    many: IntervalMap[int] = IntervalMap()
    for number in range(10_000):
        many.add(Interval(b"%05d" % number, Counted(b"%05d" % (number + 1))), number)
    assert many.at(b"07777") == [7777]
    looked = 0
    assert many.at(b"01234") == [1234]
    assert looked < 100
