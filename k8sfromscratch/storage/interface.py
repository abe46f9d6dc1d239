"""The storage interface of the apiserver: the operations of the etcd v3 API, and their errors.

There are three implementations: a client for our etcd or upstream's over gRPC (`storage.remote`), and the MVCC store in
this process, in memory (`components.etcd.in_process.local`) or on disk (`components.etcd.in_process.durable`). The
tests in `tests/fast/cluster/storage` run against all of them.

    StorageError
    ├── Compacted(compact_revision)   the revision is compacted: list the objects again
    ├── FutureRevision                the revision does not exist yet
    ├── LeaseNotFound
    ├── NoSpace                       the quota is used up
    └── Unavailable                   the result of a write is unknown: retry only reads
        ├── KeyUnavailable            the encryption key cannot be used now; nothing was written
        └── DiskFailed                the store in this process stops; acknowledged writes are available after a restart
"""

from collections.abc import AsyncIterator, Sequence
from typing import Protocol

from k8sfromscratch.core.protocols.etcd.space import StoreSize
from k8sfromscratch.core.protocols.etcd.types import Compare, Op, RangeOp, RangeResult, TxnResult, WatchBatch


class StorageError(Exception):
    pass


class Compacted(StorageError):
    """The requested revision is compacted. `compact_revision` is 0 if the store did not return it."""

    def __init__(self, compact_revision: int) -> None:
        super().__init__(
            "the required revision has been compacted"
            + (f": the oldest available one is {compact_revision}" if compact_revision else "")
        )
        self.compact_revision = compact_revision


class FutureRevision(StorageError):
    pass


class LeaseNotFound(StorageError):
    pass


class NoSpace(StorageError):
    pass


class TooLarge(StorageError):
    """The request exceeds etcd's --max-request-bytes."""


class Unavailable(StorageError):
    pass


class KeyUnavailable(Unavailable):
    """The KMS plugin does not respond."""


class DiskFailed(Unavailable):
    """The disk is full or faulty."""


class Maintenance(Protocol):
    """The operations that keep a store below its quota. One task calls them, and begins with `measure`."""

    is_shared: bool
    """Whether other processes can change the store."""

    async def measure(self) -> StoreSize: ...

    async def discard_history(self, revision: int) -> None:
        """Compacts a revision, and waits until its pages are free. Raises Compacted."""
        ...

    async def wait_for_members(self) -> None:
        """Waits until each measured member answers a read. Upstream's etcd does not during a defragmentation."""
        ...

    async def defragment(self, member_id: int) -> None: ...

    async def clear_space_alarm(self) -> None:
        """Leaves the alarm CORRUPT as it is."""
        ...


class Storage(Protocol):
    @property
    def maintenance(self) -> Maintenance: ...

    async def range(self, op: RangeOp) -> RangeResult: ...

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        """Executes a transaction atomically. Its writes are durable when this returns."""
        ...

    def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0, prev_kv: bool = False
    ) -> AsyncIterator[WatchBatch]:
        """Yields events in the order of revisions, from `start_revision` on (0: from now), each exactly once.

        Batches without events are progress notifications. The iterator ends by raising Compacted, or Unavailable if
        the connection is lost. Close it with `aclose()`.
        """
        ...

    async def request_progress(self) -> None:
        """Requests a progress notification for every open watch: a WatchBatch without events. Its revision is the
        store's current one, and the watch has received all events up to it.
        """
        ...

    async def lease_grant(self, ttl_s: int) -> int: ...

    async def lease_keep_alive(self, lease: int) -> int:
        """Renews a lease once and returns its time to live in seconds. Raises LeaseNotFound if it has expired."""
        ...

    async def lease_revoke(self, lease: int) -> None: ...

    async def compact(self, revision: int) -> None: ...

    async def close(self) -> None: ...
