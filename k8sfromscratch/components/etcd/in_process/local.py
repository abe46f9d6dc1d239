"""The MVCC store in the memory of this process, for `kfs up`, tests and simulations.

It uses no threads and files, so it also runs on an event loop with virtual time. A timer revokes leases.
"""

from collections.abc import AsyncIterator, Sequence

from k8sfromscratch.component_base.clock import Env, Timer
from k8sfromscratch.components.etcd.in_process.watchers import Watcher, WatcherGroup
from k8sfromscratch.components.etcd.mvcc import errors
from k8sfromscratch.components.etcd.mvcc.store import MemoryBackend, MvccStore
from k8sfromscratch.core.protocols.etcd.space import MemberSize, StoreSize
from k8sfromscratch.core.protocols.etcd.types import Compare, Op, RangeOp, RangeResult, TxnOp, TxnResult, WatchBatch
from k8sfromscratch.storage.interface import (
    Compacted,
    FutureRevision,
    LeaseNotFound,
    NoSpace,
    StorageError,
    Unavailable,
)

QUOTA_BYTES = 2 * 1024**3
"""The default of etcd. Without a quota, the history of one busy client could fill the machine's memory."""


class LocalStorage:
    """Implements `storage.interface.Storage` over an MvccStore."""

    def __init__(self, env: Env, quota_bytes: int = QUOTA_BYTES) -> None:
        backend = MemoryBackend()
        self._store, self._env = MvccStore(backend), env
        self.maintenance = _MemoryMaintenance(self._store, backend, quota_bytes)
        self._watchers = WatcherGroup()
        self._timer: Timer | None = None
        self._closed = False

    @classmethod
    def memory(cls, env: Env, quota_bytes: int = QUOTA_BYTES) -> "LocalStorage":
        return cls(env, quota_bytes)

    async def range(self, op: RangeOp) -> RangeResult:
        self._check_open()
        try:
            return self._store.range(op)
        except errors.MvccError as error:
            raise translate_error(error) from error

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        self._check_open()
        op = TxnOp(compare, success, failure)
        if self.maintenance.is_full and op.puts:
            raise NoSpace("mvcc: database space exceeded")
        try:
            result, events = self._store.txn(op)
        except errors.MvccError as error:
            raise translate_error(error) from error
        if events:
            self._watchers.publish(result.revision, events)
        return result

    async def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0, prev_kv: bool = False
    ) -> AsyncIterator[WatchBatch]:
        self._check_open()
        async for batch in watch_store(self._store, self._watchers, key, range_end, start_revision, prev_kv=prev_kv):
            yield batch

    async def request_progress(self) -> None:
        self._check_open()
        self._watchers.progress(self._store.revision)

    async def lease_grant(self, ttl_s: int) -> int:
        self._check_open()
        lease = self._env.rng.getrandbits(63) or 1
        self._store.leases.grant(lease, ttl_s, self._env.clock.monotonic())
        self._set_timer()
        return lease

    async def lease_keep_alive(self, lease: int) -> int:
        self._check_open()
        try:
            return self._store.leases.keep_alive(lease, self._env.clock.monotonic()).ttl_s
        except errors.MvccError as error:
            raise translate_error(error) from error

    async def lease_revoke(self, lease: int) -> None:
        self._check_open()
        try:
            events = self._store.revoke(lease)
        except errors.MvccError as error:
            raise translate_error(error) from error
        if events:
            self._watchers.publish(self._store.revision, events)

    async def compact(self, revision: int) -> None:
        self._check_open()
        try:
            self._store.compact(revision)
        except errors.MvccError as error:
            raise translate_error(error) from error

    async def close(self) -> None:
        self._closed = True
        if self._timer is not None:
            self._timer.cancel()
        self._watchers.fail_all(Unavailable("the store was closed"))

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store was closed")

    def _set_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        at = self._store.leases.next_expiry()
        if at is not None and not self._closed:
            clock = self._env.clock
            self._timer = clock.call_later(max(at - clock.monotonic(), 0.0), self._expire, is_routine=True)

    def _expire(self) -> None:
        for lease in self._store.leases.expired(self._env.clock.monotonic()):
            events = self._store.revoke(lease)
            if events:
                self._watchers.publish(self._store.revision, events)
        self._set_timer()


class _MemoryMaintenance:
    """Implements `storage.interface.Maintenance`. Memory has no free pages, and the alarm ends with its cause."""

    is_shared = False

    def __init__(self, store: MvccStore, backend: MemoryBackend, quota_bytes: int) -> None:
        self._store = store
        self._backend = backend
        self._quota_bytes = quota_bytes

    @property
    def is_full(self) -> bool:
        return self._backend.size_bytes > self._quota_bytes

    async def measure(self) -> StoreSize:
        member = MemberSize(0, self._backend.size_bytes, self._backend.size_bytes, self._quota_bytes)
        return StoreSize([member], self._store.revision, has_space_alarm=self.is_full)

    async def discard_history(self, revision: int) -> None:
        try:
            self._store.compact(revision)
        except errors.MvccError as error:
            raise translate_error(error) from error

    async def wait_for_members(self) -> None:
        return

    async def defragment(self, member_id: int) -> None:
        return

    async def clear_space_alarm(self) -> None:
        return


async def watch_store(
    store: MvccStore, watchers: WatcherGroup, key: bytes, range_end: bytes, start_revision: int, *, prev_kv: bool
) -> AsyncIterator[WatchBatch]:
    """Yields the earlier events from `start_revision`, and then those that the group receives.

    A `start_revision` of 0 means only new events. Raises StorageError.
    """
    watcher = Watcher(key, range_end, prev_kv, store.revision)
    if 0 < start_revision <= store.revision:
        try:
            for revision, events in store.events(key, range_end, start_revision, store.revision, prev_kv=prev_kv):
                watcher.put(WatchBatch(revision, events))
        except errors.MvccError as error:
            raise translate_error(error) from error
    watchers.add(watcher)
    async for batch in watchers.read(watcher):
        if not batch.events or batch.revision >= start_revision:
            yield batch


def translate_error(error: errors.MvccError) -> StorageError:
    """Converts an error of the store to the one of the interface."""
    match error:
        case errors.Compacted():
            return Compacted(error.compact_revision)
        case errors.FutureRevision():
            return FutureRevision(str(error))
        case errors.LeaseNotFound():
            return LeaseNotFound(str(error))
        case _:
            return StorageError(str(error))
