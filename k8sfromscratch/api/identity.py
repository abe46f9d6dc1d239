"""Makes JSON values hashable, so that sets and dicts can replace searches in the lists that clients send."""

from collections.abc import Hashable, Iterable
from typing import Any


def identify(value: Any) -> Hashable:
    """Returns a key that is equal for equal JSON values (RFC 6902 §4.6): 1 equals 1.0 but not true."""
    if isinstance(value, dict):
        return frozenset((key, identify(child)) for key, child in value.items())
    if isinstance(value, list):
        return tuple(map(identify, value))
    return (bool, value) if isinstance(value, bool) else value


def subtract(values: Iterable[Any], others: Iterable[Any]) -> list[Any]:
    """Returns the JSON values that `others` does not contain, in their order."""
    known = set(map(identify, others))
    return [value for value in values if identify(value) not in known]


def find_first_positions(values: Iterable[Hashable]) -> dict[Hashable, int]:
    """Returns the index at which each value occurs first."""
    positions: dict[Hashable, int] = {}
    for index, value in enumerate(values):
        positions.setdefault(value, index)
    return positions
