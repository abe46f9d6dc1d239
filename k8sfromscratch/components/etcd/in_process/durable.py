"""A persistent store in this process: an engine without a network, for `kfs up --data-dir`."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.engine.engine import Engine
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.in_process.local import translate_error, watch_store
from k8sfromscratch.components.etcd.in_process.watchers import WatcherGroup
from k8sfromscratch.components.etcd.mvcc import errors
from k8sfromscratch.core.protocols.etcd import convert
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.space import MemberSize, StoreSize
from k8sfromscratch.core.protocols.etcd.types import Compare, Op, RangeOp, RangeResult, TxnOp, TxnResult, WatchBatch
from k8sfromscratch.storage.interface import NoSpace, Unavailable


class DurableStorage:
    """Implements `storage.interface.Storage`. The task `run` must be active: it commits the file and revokes leases."""

    def __init__(self, engine: Engine, env: Env) -> None:
        self._engine, self._env = engine, env
        self._watchers = WatcherGroup()
        self._closed = False
        self.maintenance = _FileMaintenance(self, engine)
        engine.subscribe(self._watchers.publish)

    @classmethod
    async def open(cls, data_dir: Path, env: Env) -> "DurableStorage":
        """Opens or creates the store in `data_dir`. Raises WalError, StorageError, OSError."""
        return cls(await Engine.open(data_dir, env), env)

    async def run(self) -> None:
        await self._engine.run()

    async def range(self, op: RangeOp) -> RangeResult:
        self._check_open()
        try:
            return self._engine.store.range(op)
        except errors.MvccError as error:
            raise translate_error(error) from error

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        op = TxnOp(compare, success, failure)
        self._check_open()
        if not op.writes:
            try:
                return self._engine.store.txn(op)[0]
            except errors.MvccError as error:
                raise translate_error(error) from error
        if self._engine.database.over_quota and op.puts:
            raise NoSpace("mvcc: database space exceeded")
        result: TxnResult = await self._propose(Kind.TXN, convert.txn_request(op), op)
        return result

    async def watch(
        self, key: bytes, range_end: bytes = b"", *, start_revision: int = 0, prev_kv: bool = False
    ) -> AsyncIterator[WatchBatch]:
        self._check_open()
        store = self._engine.store
        async for batch in watch_store(store, self._watchers, key, range_end, start_revision, prev_kv=prev_kv):
            yield batch

    async def request_progress(self) -> None:
        self._check_open()
        self._watchers.progress(self._engine.store.revision)

    async def lease_grant(self, ttl_s: int) -> int:
        lease = self._env.rng.getrandbits(62) + 1
        await self._propose(Kind.GRANT, m.LeaseGrantRequest(ID=lease, TTL=ttl_s), (lease, ttl_s))
        return lease

    async def lease_keep_alive(self, lease: int) -> int:
        self._check_open()
        try:
            return (await self._engine.lessor.renew(lease)).ttl_s
        except errors.MvccError as error:
            raise translate_error(error) from error

    async def lease_revoke(self, lease: int) -> None:
        await self._propose(Kind.REVOKE, m.LeaseRevokeRequest(ID=lease), lease)

    async def compact(self, revision: int) -> None:
        await self._propose(Kind.COMPACT, m.CompactionRequest(revision=revision), revision)

    async def close(self) -> None:
        self._closed = True
        self._watchers.fail_all(Unavailable("the store was closed"))
        await asyncio.shield(self._engine.close())

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store was closed")

    async def _propose(self, kind: Kind, message: Any, op: Any) -> Any:
        try:
            return await self._engine.propose_and_wait(kind, message.SerializeToString(), op)
        except errors.MvccError as error:
            raise translate_error(error) from error


class _FileMaintenance:
    """Implements `storage.interface.Maintenance`. The store is the only member, and its alarm ends with its cause."""

    is_shared = False

    def __init__(self, storage: DurableStorage, engine: Engine) -> None:
        self._storage = storage
        self._engine = engine

    async def measure(self) -> StoreSize:
        database = self._engine.database
        member = MemberSize(0, *database.size_bytes(), database.quota_bytes)
        return StoreSize([member], self._engine.store.revision, has_space_alarm=database.over_quota)

    async def discard_history(self, revision: int) -> None:
        await self._storage.compact(revision)
        await self._engine.database.flush()

    async def wait_for_members(self) -> None:
        return

    async def defragment(self, member_id: int) -> None:
        await self._engine.database.defragment()

    async def clear_space_alarm(self) -> None:
        return
