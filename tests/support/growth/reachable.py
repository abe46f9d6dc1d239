"""Counts the entries of all collections that a component can reach."""

from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator
from functools import partial
from types import FunctionType, MethodType

import numpy as np


def count_entries(roots: Iterable[object], ignored: Collection[str]) -> Counter[str]:
    """Returns the number of entries by the attribute that contains them, such as `WorkQueue._dirty`.

    Follows the objects of our classes, and the variables that functions enclose. `ignored` are classes and attributes.
    """
    counts, seen = Counter[str](), dict[int, object]()
    waiting = deque(("", root) for root in roots)
    while waiting:
        place, value = waiting.popleft()
        if id(value) in seen or place in ignored or type(value).__name__ in ignored:
            continue
        seen[id(value)] = value
        if isinstance(value, np.ndarray):
            counts[place] += value.size
        elif isinstance(value, dict | list | tuple | set | frozenset | deque):
            counts[place] += len(value)
            waiting += ((place, item) for item in ((*value, *value.values()) if isinstance(value, dict) else value))
        else:
            waiting += _list_parts(place, value)
    return counts


def _list_parts(place: str, value: object) -> Iterator[tuple[str, object]]:
    if isinstance(value, FunctionType):
        for name, cell in zip(value.__code__.co_freevars, value.__closure__ or (), strict=True):
            yield f"{value.__qualname__.partition('.')[0]}.{name}", cell.cell_contents
    elif isinstance(value, MethodType):
        yield place, value.__self__
    elif isinstance(value, partial):
        yield from ((place, part) for part in (value.func, *value.args))
    elif type(value).__module__.startswith("k8sfromscratch") and not isinstance(value, type):
        for name in (*getattr(value, "__dict__", ()), *getattr(value, "__slots__", ())):
            yield f"{type(value).__name__}.{name}", getattr(value, name, None)
