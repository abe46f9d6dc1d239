"""The cache for everything that clients can influence. Its limit is in bytes.

A limit on the number of entries, as in `functools.lru_cache`, does not limit the memory: each key can be as long as a
request. Use `functools.cache` only if the program itself defines all possible arguments.

    @cached()                              decisions = BoundedCache[Key, Decision]()
    def parse(text: str) -> Selector:      decisions.get(key), decisions.put(key, decision)

A full cache drops all entries. A lookup thus costs no more than in a dict, and the entries in use soon return.
"""

from collections.abc import Callable, Hashable
from functools import wraps
from typing import Any, ParamSpec, TypeVar

BYTES_MAX = 384 * 1024
"""The default limit, which is enough for 4,000 names. Values are not measured, and take a multiple of it."""
ENTRY_BYTES = 64
"""Added for each entry, so that the number of short keys is limited too."""
_POINTER_BYTES = 8
_MISSING: Any = object()

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")
P = ParamSpec("P")


class BoundedCache(dict[K, V]):
    """A dict whose keys together have at most `bytes_max`. Add entries only with `put`."""

    def __init__(self, bytes_max: int = BYTES_MAX) -> None:
        super().__init__()
        self._bytes_max, self._used_bytes = bytes_max, 0

    def put(self, key: K, value: V, value_bytes: int = 0) -> None:
        """Stores the entry, unless it is larger than the cache. Pass `value_bytes` if a short key can have a large value."""
        size_bytes = ENTRY_BYTES + _measure(key) + value_bytes
        if size_bytes > self._bytes_max:
            return
        if self._used_bytes + size_bytes > self._bytes_max:
            self.clear()
        self._used_bytes += size_bytes
        self[key] = value

    def clear(self) -> None:
        super().clear()
        self._used_bytes = 0


def cached(bytes_max: int = BYTES_MAX) -> Callable[[Callable[P, V]], Callable[P, V]]:
    """Caches the results of a pure function by its arguments, which must be hashable. Exceptions are not cached."""

    def decorate(function: Callable[P, V]) -> Callable[P, V]:
        results = BoundedCache[Any, V](bytes_max)
        find = results.get

        @wraps(function)
        def call(*arguments: P.args, **named: P.kwargs) -> V:
            key = (arguments, _MISSING, *named.items()) if named else arguments
            result: V = find(key, _MISSING)
            if result is _MISSING:
                result = function(*arguments, **named)
                results.put(key, result)
            return result

        return call

    return decorate


def shrink(encoded: bytes) -> bytes:
    """Returns a copy of a result of `orjson.dumps`, for callers that keep it. The original occupies at least 4 KiB."""
    return bytes(memoryview(encoded))


def _measure(key: object, *, is_in_record: bool = False) -> int:
    """Returns the length of the texts in a key, also of those in tuples and in one level of records.

    Other objects, such as types and schemas, count as shared.
    """
    if isinstance(key, str | bytes):
        return len(key)
    if isinstance(key, tuple | frozenset):
        return sum(_POINTER_BYTES + _measure(item, is_in_record=is_in_record) for item in key)
    fields = () if is_in_record else getattr(type(key), "__dataclass_fields__", ())
    return sum(_measure(getattr(key, name), is_in_record=True) for name in fields)
