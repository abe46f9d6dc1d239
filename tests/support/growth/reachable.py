"""Counts the entries of all collections that a component can reach."""

import asyncio
import gc
import sys
from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from functools import partial
from operator import attrgetter, itemgetter
from types import AsyncGeneratorType, CoroutineType, FunctionType, MethodType

import numpy as np

_PLAIN = {str, bytes, int, float, bool, type(None)}
_OURS = ("k8sfromscratch",)
_WITH_LIBRARIES = (*_OURS, "aiohttp", "asyncio", "contextlib", "prometheus_client", "weakref", "_weakrefset")


def count_entries_of_process(ignored: Collection[str]) -> Counter[str]:
    """Counts like `count_entries`, from the objects whose methods run in tasks, and from our modules. Also counts the tasks."""
    gc.collect()
    tasks = asyncio.all_tasks()
    named: list[tuple[str, object]] = [("", task.get_coro()) for task in tasks]
    for name, module in list(sys.modules.items()):
        if name.startswith(_OURS):
            named += ((f"{name}.{key}", value) for key, value in vars(module).items() if not key.startswith("__"))
    return _count(named, ignored, _WITH_LIBRARIES) + Counter(tasks=len(tasks))


def count_entries(roots: Iterable[object], ignored: Collection[str]) -> Counter[str]:
    """Returns the number of entries by the attribute that contains them, such as `WorkQueue._dirty`.

    Follows the objects of our classes, and the variables that functions enclose. `ignored` are classes and attributes.
    """
    return _count((("", root) for root in roots), ignored, _OURS)


def _count(roots: Iterable[tuple[str, object]], ignored: Collection[str], packages: tuple[str, ...]) -> Counter[str]:
    counts, seen = Counter[str](), dict[int, object]()
    waiting = list(roots)
    for place, value in _drain(waiting):
        if id(value) in seen or place in ignored or type(value).__name__ in ignored:
            continue
        seen[id(value)] = value
        if isinstance(value, np.ndarray):
            counts[place] += value.size
        elif isinstance(value, dict | list | tuple | set | frozenset | deque):
            counts[place] += len(value)
            items = (*value, *value.values()) if isinstance(value, dict) else value
            waiting += [(place, item) for item in items if type(item) not in _PLAIN]
        else:
            waiting += _list_parts(place, value, packages)
    return counts


def _drain(waiting: list[tuple[str, object]]) -> Iterator[tuple[str, object]]:
    """Yields the nearest values first, sorted by place. A shared collection thus always counts for the same attribute."""
    while waiting:
        level = sorted(waiting, key=itemgetter(0))
        waiting.clear()
        yield from level


def _list_parts(place: str, value: object, packages: tuple[str, ...]) -> Iterator[tuple[str, object]]:
    if isinstance(value, FunctionType):
        for name, cell in zip(value.__code__.co_freevars, value.__closure__ or (), strict=True):
            with suppress(ValueError):  # the variable has no value yet
                yield f"{value.__qualname__.partition('.')[0]}.{name}", cell.cell_contents
    elif isinstance(value, CoroutineType | AsyncGeneratorType):
        is_coroutine = isinstance(value, CoroutineType)
        frame, awaited = attrgetter(*(("cr_frame", "cr_await") if is_coroutine else ("ag_frame", "ag_await")))(value)
        yield place, awaited
        # Other variables contain the last item of a loop, which differs by chance.
        if frame is not None and "self" in frame.f_locals:
            yield place, frame.f_locals["self"]
    elif isinstance(value, MethodType):
        yield place, value.__self__
    elif isinstance(value, partial):
        yield from ((place, part) for part in (value.func, *value.args))
    elif type(value).__module__.startswith(packages) and not isinstance(value, type):
        for name in (*getattr(value, "__dict__", ()), *getattr(value, "__slots__", ())):
            yield f"{type(value).__name__}.{name}", getattr(value, name, None)
