"""Limits the bytes that the connections of one port hold together: unfinished requests, open calls, unread responses.

If they exceed the limit, the owner with the most bytes loses its largest connection. gRPC clients then connect again,
and repeat their reads and watches. The ports for clients and for members have a budget each, so that clients cannot
interrupt Raft.

HTTP servers let a request wait instead (`component_base.http.budget`). etcd learns the size of a response only after it
has built it.
"""

from collections import Counter
from typing import Protocol

HELD_MAX_BYTES = 512 * 1024**2
"""Lets four clients receive a response of 128 MiB at the same time, which is the largest that our client accepts."""


class Holder(Protocol):
    """A connection."""

    def find_owner(self) -> str: ...

    def measure_bytes(self) -> int: ...

    def evict(self) -> None:
        """Closes the connection at once, and calls `PortBudget.forget`."""
        ...


class PortBudget:
    def __init__(self) -> None:
        self._held: dict[Holder, int] = {}
        self.total_bytes = 0
        """The sum of `_held`. It can be too high, because a connection does not report what its socket has sent."""

    def update(self, holder: Holder) -> None:
        """Measures a connection. Can evict it, or others."""
        size_bytes = holder.measure_bytes()
        self.total_bytes += size_bytes - self._held.get(holder, 0)
        self._held[holder] = size_bytes
        if self.total_bytes > HELD_MAX_BYTES:
            self._make_room()

    def forget(self, holder: Holder) -> None:
        self.total_bytes -= self._held.pop(holder, 0)

    def _make_room(self) -> None:
        self._held = {holder: holder.measure_bytes() for holder in self._held}
        self.total_bytes = sum(self._held.values())
        while self.total_bytes > HELD_MAX_BYTES:
            owners, sums = {holder: holder.find_owner() for holder in self._held}, Counter[str]()
            for holder, size_bytes in self._held.items():
                sums[owners[holder]] += size_bytes
            largest = max(self._held, key=lambda holder: (sums[owners[holder]], self._held[holder]))
            largest.evict()
