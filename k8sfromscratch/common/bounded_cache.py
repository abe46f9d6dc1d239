"""The cache for everything that clients can influence. Its limit is in bytes.

A limit on the number of entries, as in `functools.lru_cache`, does not limit the memory: each key can be as long as a
request. Use `functools.cache` only if the program itself defines all possible arguments.

    @cached()                              decisions = BoundedCache[Key, Decision]()
    def parse(text: str) -> Selector:      decisions.get(key), decisions.put(key, decision)

A full cache drops all entries. A lookup thus costs no more than in a dict, and the entries in use soon return.
`RecentCache` drops only its oldest entries instead. Use it if an entry is costly, or if its loss changes a result.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable
from functools import wraps
from typing import Any, Generic, ParamSpec, TypeVar

BYTES_MAX = 384 * 1024
"""The default limit, which is enough for 4,000 names. Values are not measured, and take a multiple of it."""
ENTRY_BYTES = 64
"""Added for each entry, so that the number of short keys is limited too."""
_POINTER_BYTES = 8
_MISSING: Any = object()
_TEXTS, _COLLECTIONS = (str, bytes), (tuple, frozenset)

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
        size_bytes = ENTRY_BYTES + measure(key) + value_bytes
        if size_bytes > self._bytes_max:
            return
        if self._used_bytes + size_bytes > self._bytes_max:
            self.clear()
        self._used_bytes += size_bytes
        self[key] = value

    def clear(self) -> None:
        super().clear()
        self._used_bytes = 0


class RecentCache(Generic[K, V]):
    """Drops its oldest entries if it has more than `entries_max`, or more than `bytes_max`. Always keeps the newest one."""

    def __init__(
        self, entries_max: int, bytes_max: int = BYTES_MAX, on_drop: Callable[[K], None] | None = None
    ) -> None:
        """`on_drop` receives each key that is dropped because the cache is full."""
        self._entries_max, self._bytes_max, self._on_drop = entries_max, bytes_max, on_drop
        self._entries: OrderedDict[K, tuple[V, int]] = OrderedDict()
        """The values with the sizes of their entries."""
        self._used_bytes = 0

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, key: K) -> bool:
        return key in self._entries

    def values(self) -> list[V]:
        return [value for value, _ in self._entries.values()]

    def get(self, key: K) -> V | None:
        """Returns the value, and does not change the order."""
        entry = self._entries.get(key)
        return None if entry is None else entry[0]

    def use(self, key: K) -> V | None:
        """Returns the value, and makes its entry the newest."""
        entry = self._entries.get(key)
        if entry is None:
            return None
        self._entries.move_to_end(key)
        return entry[0]

    def put(self, key: K, value: V, value_bytes: int = 0) -> None:
        """Stores the entry as the newest. Pass `value_bytes` if a short key can have a large value."""
        self.pop(key)
        size_bytes = ENTRY_BYTES + measure(key) + value_bytes
        while self._entries and (len(self) >= self._entries_max or self._used_bytes + size_bytes > self._bytes_max):
            self.pop(oldest := next(iter(self._entries)))
            if self._on_drop is not None:
                self._on_drop(oldest)
        self._entries[key] = value, size_bytes
        self._used_bytes += size_bytes

    def pop(self, key: K) -> V | None:
        value, size_bytes = self._entries.pop(key, (None, 0))
        self._used_bytes -= size_bytes
        return value

    def drop_if(self, is_expired: Callable[[V], bool]) -> None:
        """Removes the entries with expired values."""
        for key in [key for key, (value, _) in self._entries.items() if is_expired(value)]:
            self.pop(key)

    def clear(self) -> None:
        self._entries.clear()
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


def measure(key: object, *, is_in_record: bool = False) -> int:
    """Returns the length of the texts in a key, also of those in tuples and in one level of records.

    Other objects, such as types and schemas, count as shared.
    """
    if isinstance(key, _TEXTS):
        return len(key)
    size_bytes = 0
    if isinstance(key, _COLLECTIONS):
        for item in key:
            size_bytes += _POINTER_BYTES + measure(item, is_in_record=is_in_record)
    elif not is_in_record and type(key) is not int:
        for name in getattr(type(key), "__dataclass_fields__", ()):
            size_bytes += measure(getattr(key, name), is_in_record=True)
    return size_bytes
