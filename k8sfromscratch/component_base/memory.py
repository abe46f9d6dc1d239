"""Tunes garbage collection and memory allocation for services that run long and serve many requests.

By default, Python searches for reference cycles whenever it has created 700 more objects than it freed. A request
creates a thousand objects, and reference counting frees nearly all of them, so the search took a twelfth of the time of
a create request. Each full search also visited all objects that imports and schemas had created.

By default, glibc returns a freed block of more than 128 KiB to the kernel immediately. The next response of that size
then needs new pages, which the kernel must clear. That took a third of the time of an etcd Range with a hundred values
of 1 KiB.
"""

import ctypes
import gc
import os
from collections.abc import Iterator
from contextlib import contextmanager

YOUNG_MAX = 50_000
"""Number of new objects that starts a search for cycles. They use a few MB at most."""
OLDER_EVERY = 20
KEPT_BYTES = 32 * 1024**2
"""Freed memory that the process keeps. This is the largest value that glibc accepts for M_MMAP_THRESHOLD."""
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_ARENA_MAX = -1, -3, -8
_trim = getattr(ctypes.CDLL(None), "malloc_trim", None)


@contextmanager
def loading() -> Iterator[None]:
    """Searches only new objects for cycles while a service imports its modules. Nearly all of them remain for good."""
    before = gc.get_threshold()
    gc.set_threshold(5000, 10**6)
    own = gc.get_threshold()
    try:
        yield
    finally:
        gc.freeze()
        if gc.get_threshold() == own:  # `tune` has not run
            gc.set_threshold(*before)


def tune(*, collects: bool = True) -> None:
    """Applies the settings. Call it after a service has started.

    Existing objects are then excluded from all later searches for cycles. `collects` runs a last one.
    """
    if collects:
        gc.collect()
    gc.freeze()
    gc.set_threshold(YOUNG_MAX, OLDER_EVERY, OLDER_EVERY)
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:  # glibc only
        mallopt(_M_TRIM_THRESHOLD, KEPT_BYTES)
        mallopt(_M_MMAP_THRESHOLD, KEPT_BYTES)
        mallopt(_M_ARENA_MAX, 1)  # otherwise, each thread keeps its own freed memory, although one runs at a time


def release_free_pages() -> None:
    """Returns the free pages within the heap to the kernel. By itself, glibc returns only those at the heap's end."""
    if _trim is not None:
        _trim(KEPT_BYTES)


def limit_numpy_threads() -> None:
    """Prevents numpy's threads for linear algebra, which the scheduler does not use. Call it before numpy is imported.

    There is one for each further processor. Each reserves 40 MB of addresses, and uses 50 ms of processor time.
    """
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
