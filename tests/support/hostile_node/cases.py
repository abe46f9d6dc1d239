"""Measures a case of the hostile tenant with the sizes n and 4n, and finds its faults.

The work of a case ends without an exception if the component has failed at most the tenant's own pod or request.
"""

import asyncio
import gc
import tempfile
import tracemalloc
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import NamedTuple

from tests.support.tenant.cases import GROWTH_MAX

PEAK_FACTOR, PEAK_BYTES = 100, 16 << 20
"""A component may need PEAK_BYTES and this multiple of the size. An empty JSON list is 25 times larger in Python."""
ENDLESS_FACTOR = 400
"""An endless answer has this multiple of the size, so that a component that keeps it fails, and the machine survives."""
KEPT_BYTES_MAX = 1 << 20
"""For the caches that have a limit."""

Work = Callable[[], Awaitable[object]]
Prepare = Callable[[int, Path], AbstractAsyncContextManager[Work]]
"""Builds the input for a size in bytes, in an empty directory. Only the work that it yields is measured."""


class Case(NamedTuple):
    """`is_alone` is true if the work has a process of its own, in which a long turn delays no other work."""

    name: str
    prepare: Prepare
    is_alone: bool = False


class Cost(NamedTuple):
    """The cost of the whole work, and of the event loop's longest turn, in seconds or instructions."""

    total: float
    turn: float


Meter = Callable[[Work], Awaitable[Cost]]


async def measure(case: Case, size_bytes: int, meter: Meter) -> Cost:
    with tempfile.TemporaryDirectory() as directory:
        async with case.prepare(size_bytes, Path(directory)) as work:
            return await meter(work)


def compare_costs(case: Case, small: Cost, large: Cost, *, total_min: float, turn_max: float) -> list[str]:
    """Returns the faults. Costs below `total_min` are too small to compare."""
    faults = []
    if large.total > max(total_min, GROWTH_MAX * small.total):
        faults.append(f"the cost grows from {small.total:.4g} to {large.total:.4g}")
    if large.turn > turn_max and not case.is_alone:
        faults.append(f"one turn takes {large.turn:.4g} of {large.total:.4g}")
    return faults


async def find_memory_faults(case: Case, size_bytes: int, peak_bytes: int = PEAK_BYTES) -> list[str]:
    """Returns whether the work needs too much memory, or keeps it. Run the case before, so that its imports are done."""
    with tempfile.TemporaryDirectory() as directory:
        async with case.prepare(size_bytes, Path(directory)) as work:
            tracemalloc.start()
            try:
                await work()
                await asyncio.sleep(0)  # closed connections release their buffers in the next turn
                gc.collect()
                kept, peak = tracemalloc.get_traced_memory()
            finally:
                tracemalloc.stop()
    faults = [f"{peak >> 10} KiB are in use at once"] if peak > peak_bytes + PEAK_FACTOR * size_bytes else []
    return faults + ([f"{kept >> 10} KiB remain"] if kept > KEPT_BYTES_MAX else [])


def repeat(part: bytes, size_bytes: int) -> bytes:
    return part * max(size_bytes // len(part), 1)
