"""Stores complete responses by UDP, so that repeated queries need no parsing.

The key is the query's packet without its identifier, so equal keys mean equal questions and options. A response is valid
until a time that `Reply.valid_s` defines, and until the data of the cluster, a hosts file or the Corefile changes.

With the directive `loadbalance`, the stored response has as many versions as it has addresses. Each begins with another
address, and they take turns.
"""

from collections.abc import Callable
from dataclasses import dataclass

from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.components.dns.metrics import TIME_BUCKETS_S, ResponseTally

STORE_BYTES_MAX = 16 * 1024**2
RESPONSE_BYTES = 1000
"""Memory of a `StoredResponse` and its parsed query."""
RECORD_BYTES = 300
"""Memory of a record as Python objects. `StoredResponse.build` keeps all records, also those that did not fit."""
QUERY_SIZE_MAX_BYTES = 512
VERSIONS_MAX = 64


@dataclass(slots=True)
class StoredResponse:
    """A response without its identifier."""

    versions: list[bytes]
    count: int
    """Number of versions. `build` creates each when it is needed first."""
    build: Callable[[int], bytes]
    until_s: float
    tally: ResponseTally
    request_size_bytes: int
    count_hits: Callable[[int], None]
    """Adds the number of responses to the metrics of the cache."""
    turn: int = 0
    hits: int = 0
    time_s: float = 0.0

    def next_version(self) -> bytes:
        """Returns the next version of a response with several addresses."""
        self.turn = (self.turn + 1) % self.count
        if self.turn == len(self.versions):
            self.versions.append(self.build(self.turn))
        return self.versions[self.turn]

    def add_hit(self, duration_s: float) -> None:
        """Counts one response."""
        if duration_s <= TIME_BUCKETS_S[0]:
            self.hits += 1
            self.time_s += duration_s
        else:
            self._add_to_metrics(1)
            self.tally.durations.observe(duration_s)

    def add_hits_to_metrics(self) -> None:
        if self.hits:
            self._add_to_metrics(self.hits)
            self.tally.durations.counts[0] += self.hits
            self.tally.durations.total += self.time_s
            self.hits, self.time_s = 0, 0.0

    def _add_to_metrics(self, hits: int) -> None:
        self.tally.count += hits
        self.tally.request_sizes.observe_many(self.request_size_bytes, hits)
        self.tally.response_sizes.observe_many(len(self.versions[0]) + 2, hits)
        self.count_hits(hits)


class _Entries(BoundedCache[bytes, StoredResponse]):
    def count(self) -> None:
        for response in self.values():
            response.add_hits_to_metrics()

    def clear(self) -> None:
        self.count()
        super().clear()


class ResponseStore:
    """The stored responses of one port."""

    def __init__(self) -> None:
        self.entries = _Entries(STORE_BYTES_MAX)
        self.generation = 0
        """Number of changes. A response that was computed before a change must not be stored after it."""

    def put(self, packet: bytes, response: StoredResponse, generation: int, record_count: int) -> None:
        if generation != self.generation or len(packet) > QUERY_SIZE_MAX_BYTES:
            return
        old = self.entries.pop(packet[2:], None)
        if old is not None:
            old.add_hits_to_metrics()
        size_bytes = response.count * len(response.versions[0]) + record_count * RECORD_BYTES + RESPONSE_BYTES
        self.entries.put(packet[2:], response, size_bytes)

    def clear(self) -> None:
        """Forgets all responses, because data has changed."""
        self.generation += 1
        self.entries.clear()

    def count(self) -> None:
        """Adds the responses since the last call to the metrics."""
        self.entries.count()
