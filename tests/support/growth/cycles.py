"""Finds the objects that only the garbage collector can free. In a service, it may not run for hours."""

import gc
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def find_cycles() -> Iterator[Counter[str]]:
    """Runs the block without the collector. Afterwards, the result counts the frames and our objects in its garbage."""
    found = Counter[str]()
    gc.disable()
    gc.collect(0)  # the youngest generation then contains exactly the objects of the block
    try:
        yield found
        gc.set_debug(gc.DEBUG_SAVEALL)
        gc.collect(0)
        for each in gc.garbage:
            if isinstance(each, FrameType):
                found[each.f_code.co_qualname] += 1
            elif str(type(each).__module__).startswith("k8sfromscratch"):
                found[type(each).__name__] += 1
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()
