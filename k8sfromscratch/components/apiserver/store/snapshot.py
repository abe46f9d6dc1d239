"""The objects of one list, of a watch's initial events, or of a deleted collection, while a client reads them.

A client can read for minutes, and the objects can change meanwhile. When the cache's log drops a state, the
snapshot reserves its memory. Without room, it keeps only the key, and reads the value from etcd at its own revision.

    at revision 7         [Entry a, Entry b, Entry c]     shares the entries of the cache
    b changes             [Entry a, Entry b, Entry c]     the log has the old b
    the log moves on      [Entry a, "b",     Entry c]     `forget`, without room
    the client continues  [Entry a, Entry b, Entry c]     `read_part` reads b at revision 7, and does not keep it

`requests.lists` and `verbs.watches` encode one part at a time.
"""

from bisect import bisect_left
from collections.abc import Awaitable, Callable, Sequence, Set
from itertools import accumulate
from typing import NamedTuple, cast

from k8sfromscratch.component_base.long_work import Pace
from k8sfromscratch.components.apiserver.store.entries import Entry

PART_BYTES = 1024**2
"""A part ends with the object that reaches this size. Smaller parts would need more processor time."""
UNREAD_BYTES = 1536 * 1024
"""The size that is assumed for a value in etcd. This is etcd's default limit."""
SLOT_BYTES = 64
"""The memory for each object: a reference, and sometimes a key."""
REFERENCE_BYTES = 16
"""The same for the short time of `select`."""

Item = Entry | str


class Source(NamedTuple):
    read: Callable[[str], Awaitable[Entry]]
    """Returns the object with a key from etcd."""
    convert: Callable[[Sequence[Entry]], Awaitable[Sequence[Entry]]] | None
    """Calls the conversion webhook, if there is one."""
    reserve: Callable[[int], bool]
    """Adds bytes to the reservation of the response. Returns false if there is no room."""


class Snapshot:
    """Objects in the order of their keys. Methods that await raise the ApiError of `read` or `convert`."""

    def __init__(self, items: list[Item], source: Source, *, has_keys: bool = False) -> None:
        self._items = items
        self._read, self._convert, self._reserve = source
        self.has_keys = has_keys
        """Whether objects must be read from etcd."""
        self._bounds: list[int] = []
        """The index at which each part begins, and the end of the last one. Empty until `_divide` has run."""
        self._part_bytes_max = 0
        self._sizes_bytes: Sequence[int] = ()

    def __len__(self) -> int:
        return len(self._items)

    @property
    def last_key(self) -> str:
        return _read_key(self._items[-1])

    def forget(self, dropped: set[Entry]) -> None:
        """Reserves the memory of states that the cache no longer keeps, or else replaces them by their keys."""
        kept = dropped.intersection(self._items)
        if kept and not self._reserve(sum(map(Entry.measure, kept))):
            self._items[:] = [_read_key(item) if item in kept else item for item in self._items]
            self.has_keys = True

    async def check_readable(self) -> None:
        """Raises Gone if etcd has compacted the states that the snapshot no longer has."""
        await self._load([item for item in self._items if isinstance(item, str)][:1])

    def set_sizes(self, sizes_bytes: Sequence[int]) -> None:
        """Sets the size of each object's JSON, which saves the time to measure them."""
        self._sizes_bytes = sizes_bytes

    # Choosing the objects

    def extend(self, following: "Snapshot") -> None:
        self._items += following._items
        self.has_keys |= following.has_keys
        self._reset_parts()

    def remove(self, keys: Set[str]) -> None:
        if keys:
            self._items[:] = [item for item in self._items if _read_key(item) not in keys]
            self._reset_parts()

    def truncate(self, count: int) -> None:
        del self._items[count:]
        self._reset_parts()

    async def select(self, matches: Callable[[Entry], bool], limit: int = 0) -> None:
        """Keeps only the matching objects, and at most `limit` if it is not 0. Other requests run meanwhile."""
        await self.convert()
        items = self._items
        count = 0
        pace = Pace()
        for index, item in enumerate(items):
            if isinstance(item, str) or self._convert is not None:
                (item,) = await self._load([item])
            if matches(item):
                items[count] = items[index]
                count += 1
                if count == limit:
                    break
            if pace.is_due():
                await pace.pause()
        self.truncate(count)

    async def convert(self) -> None:
        """Calls the conversion webhook for all objects, so that a failure is known before the response begins."""
        if self._convert is not None:
            for index in range(self.count_parts()):
                await self.read_part(index)

    # Reading the objects

    def count_parts(self) -> int:
        return len(self._bounds or self._divide()) - 1

    def measure(self) -> int:
        """Returns the bytes that a response needs: the slots, the part that it sends, and the next one."""
        return SLOT_BYTES * len(self._items) + min(self.count_parts(), 2) * self._part_bytes_max

    def list_keys(self, index: int) -> list[str]:
        """Returns the keys of a part."""
        return [*map(_read_key, self._items[self._bounds[index] : self._bounds[index + 1]])]

    async def read_part(self, index: int) -> Sequence[Entry]:
        """Returns the objects of a part in the requested version. No part is empty."""
        items = self._items[self._bounds[index] : self._bounds[index + 1]]
        if self.has_keys or self._convert is not None:
            return await self._load(items)
        return cast("list[Entry]", items)

    async def _load(self, items: Sequence[Item]) -> Sequence[Entry]:
        entries = [await self._read(item) if isinstance(item, str) else item for item in items]
        return entries if self._convert is None else await self._convert(entries)

    def _divide(self) -> list[int]:
        sizes_bytes = self._sizes_bytes or [
            UNREAD_BYTES if isinstance(item, str) else len(item.raw) for item in self._items
        ]
        self._bounds = [0]
        self._part_bytes_max = 0
        starts_bytes = [0, *accumulate(sizes_bytes)]
        while (start := self._bounds[-1]) < len(sizes_bytes):
            end = min(bisect_left(starts_bytes, starts_bytes[start] + PART_BYTES, start), len(sizes_bytes))
            self._part_bytes_max = max(self._part_bytes_max, starts_bytes[end] - starts_bytes[start])
            self._bounds.append(end)
        return self._bounds

    def _reset_parts(self) -> None:
        self._bounds = []
        self._sizes_bytes = ()


def _read_key(item: Item) -> str:
    return item if isinstance(item, str) else item.key
