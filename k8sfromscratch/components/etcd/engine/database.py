"""The database file next to the log: regular commits, snapshots, hashes, defragmentation and replacement.

    applied changes in memory ─(every COMMIT_EVERY_S)─► one transaction with all changes and their last log index
                              ─► the log up to that index can be deleted

Commits, defragmentation and the installation of a leader's snapshot need exclusive access to the file. Hashes and
snapshots only read it, in parallel with commits.

    invariant: the file contains everything up to `filed`, and never more than the log
"""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import BinaryIO

import lmdb

from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.components.etcd.disk.lmdb_backend import Checksum, CopyFailed, LmdbBackend, Meta
from k8sfromscratch.components.etcd.engine.applier import Applier
from k8sfromscratch.components.etcd.engine.lifecycle import Lifecycle
from k8sfromscratch.components.etcd.engine.snapshot import write_snapshot
from k8sfromscratch.storage.interface import DiskFailed, Unavailable

log = logging.getLogger(__name__)

COMMIT_EVERY_S = 0.1
"""The interval of commits. The value is that of etcd's backend."""
_COMMIT_BUCKETS_S = tuple(0.001 * 2**exponent for exponent in range(14))


class Database:
    def __init__(
        self, backend: LmdbBackend, filed: Meta, quota_bytes: int, applier: Applier, lifecycle: Lifecycle
    ) -> None:
        self.backend, self._applier, self._machine = backend, applier, applier.machine
        self._lifecycle, self.quota_bytes = lifecycle, quota_bytes
        self.on_commit: Callable[[Meta], None] = lambda meta: None
        """Called when the file contains everything up to `meta`."""
        self.on_quota_exceeded: Callable[[], None] = lambda: None
        self.filed = filed
        self._filed_changes = self._machine.changes
        """The value of the state machine's counter `changes` at the last commit."""
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="lmdb")
        self._busy: asyncio.Task[None] | None = None
        """The task that has exclusive access to the file."""
        self._long_work = asyncio.Lock()
        """Held by a snapshot, a hash or a defragmentation."""
        self.commits_s = FastHistogram(_COMMIT_BUCKETS_S)
        self.over_quota = self._is_over_quota()

    async def commit_often(self, is_idle: Callable[[], bool]) -> None:
        """Commits regularly until it is canceled. Raises an error if the disk fails.

        While `is_idle` returns True, no change follows without `Lifecycle.end_pauses`.
        """
        while True:
            await self._lifecycle.pause(COMMIT_EVERY_S, is_idle=is_idle() and not self._has_changes())
            if self._lifecycle.failure is not None:
                raise self._lifecycle.failure
            if self._has_changes():
                await self.commit()

    def _has_changes(self) -> bool:
        return bool(self.backend.fresh) or self._machine.changes != self._filed_changes

    async def commit(self) -> None:
        """Commits all applied changes. Continues if the caller is canceled; `close` waits for it."""
        if self._busy is None:
            self._busy = asyncio.get_running_loop().create_task(self._alone(self._commit), name="commit")
        await asyncio.shield(self._busy)

    async def flush(self) -> None:
        """Waits until the file contains everything that is applied now. Raises Unavailable."""
        wanted = self._applier.meta().index
        while self.filed.index < wanted:
            if self._lifecycle.failure is not None:
                raise self._lifecycle.failure
            await self.commit()

    async def snapshot(self, file: BinaryIO) -> None:
        """Writes everything that is applied now to a file, as an upstream database followed by its checksum."""
        async with self._long_work:
            await self.flush()
            await asyncio.to_thread(write_snapshot, self.backend, file)

    async def checksum(self, revision: int) -> Checksum:
        """Returns the hash of all stored versions of the keys, up to a revision. 0 is the latest applied revision."""
        async with self._long_work:
            await self.flush()
            return await asyncio.to_thread(self.backend.checksum, revision)

    @asynccontextmanager
    async def copy(self, folder: Path) -> AsyncIterator[tuple[Meta, BinaryIO]]:
        """Yields a consistent copy of the file and its position in the log. Deletes the copy after the context."""
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with NamedTemporaryFile(dir=folder, suffix=".mdb") as named:
            async with self._long_work:
                meta = await asyncio.to_thread(self.backend.copy_for_peer, Path(named.name))
            with await asyncio.to_thread(open, named.name, "rb") as file:
                yield meta, file

    async def defragment(self) -> None:
        """Replaces the file by a copy without free pages. Writes continue in the meantime. Raises CopyFailed."""
        failed: list[CopyFailed] = []

        async def work() -> None:
            try:
                await self._defragment()
            except CopyFailed as error:  # the file is unchanged, so the engine continues
                failed.append(error)

        async with self._long_work:
            await self.exclusively(work)
        if failed:
            raise failed[0]

    async def exclusively(self, work: Callable[[], Awaitable[None]]) -> None:
        """Runs `work` with exclusive access to the file. An error stops the member. Continues if the caller is
        canceled.
        """
        while self._busy is not None:
            await asyncio.wait([self._busy])
        self._busy = asyncio.get_running_loop().create_task(self._alone(work), name="file")
        await asyncio.shield(self._busy)

    def replaced(self, copy: Path, meta: Meta) -> None:
        """Replaces the file by one with other content. Only within `exclusively`."""
        self.backend.adopt(copy, other_content=True)
        self.filed, self._filed_changes = meta, self._machine.changes
        self._measure()

    async def finish(self) -> None:
        """Commits the remaining changes before the end, so that the next start reads less of the log."""
        if self.filed.index < self._applier.meta().index:
            await self.commit()

    async def settle(self) -> None:
        """Waits until no task changes the file."""
        while self._busy is not None:
            await asyncio.wait([self._busy])

    def size_bytes(self) -> tuple[int, int]:
        """Returns the size of the file and that of its used pages."""
        return self.backend.size_bytes()

    def close(self) -> None:
        self._thread.shutdown()
        self.backend.close()

    async def _alone(self, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except Exception as error:
            log.critical("the database file failed, so this member stops: %s", error)
            failed = DiskFailed if isinstance(error, OSError | lmdb.Error) else Unavailable
            failure = failed(f"the database file failed: {error}")
            self._lifecycle.fail(failure)
            raise failure from error  # a type of error that a waiting caller, such as a client's call, can report
        finally:
            self._busy = None
        self.on_commit(self.filed)

    async def _commit(self) -> None:
        meta, changes = self._applier.meta(), self._machine.changes
        leases = self._machine.store.leases.times()
        buckets = self._machine.buckets() if changes != self._filed_changes else None
        started_s = time.perf_counter()
        self.backend.begin_commit()
        await asyncio.get_running_loop().run_in_executor(self._thread, self.backend.commit, meta, leases, buckets)
        self.backend.end_commit()
        self.commits_s.observe(time.perf_counter() - started_s)
        self.filed, self._filed_changes = meta, changes
        self._measure()

    async def _defragment(self) -> None:
        copy = await asyncio.get_running_loop().run_in_executor(self._thread, self.backend.compacted_copy)
        self.backend.adopt(copy)
        self._measure()

    def _measure(self) -> None:
        before, self.over_quota = self.over_quota, self._is_over_quota()
        if self.over_quota and not before:
            self.on_quota_exceeded()

    def _is_over_quota(self) -> bool:
        """Compares the used pages with the quota, not the file's size. Compaction frees pages for reuse, so it is
        sufficient to make room.
        """
        return self.backend.size_bytes()[1] > self.quota_bytes
