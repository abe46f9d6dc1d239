"""Caches the results of pure functions of JSON values.

Clients often send equal values: the pods of a ReplicaSet differ in little else than their names, and a patch of an
annotation does not change the spec. Validating the spec of a Pod takes 35 µs, and dividing it into fields 40 µs.
Encoding it as JSON, to look up an earlier result, takes 1 µs.
"""

from collections.abc import Callable, Hashable
from typing import Any, Generic, TypeVar

import orjson

from k8sfromscratch.common.bounded_cache import BoundedCache, shrink

TOTAL_BYTES_MAX = 2 * 1024**2
"""The size of all cached values of a function. This is enough for a thousand pod templates."""
BYTES_MAX = 16 * 1024
"""Longer values are not cached. They would displace many others."""

T = TypeVar("T")


class ResultCache(Generic[T]):
    """Calls `function(value, detail)` once for equal arguments and returns the same result again.

    Values are compared as JSON, so that `true` is not equal to 1. Callers share the results and must not change them.
    Results are only cached if `keep` returns true for them.
    """

    def __init__(self, function: Callable[[Any, Any], T], keep: Callable[[T], bool] = lambda result: True) -> None:
        self._function, self._keep = function, keep
        self._known = BoundedCache[tuple[bytes, Hashable], T](TOTAL_BYTES_MAX)

    def __call__(self, value: Any, detail: Hashable) -> T:
        key = (orjson.dumps(value), detail)
        cached = self._known.get(key)
        if cached is not None:
            return cached
        result = self._function(value, detail)
        if len(key[0]) <= BYTES_MAX and self._keep(result):
            self._known.put((shrink(key[0]), detail), result)
        return result
