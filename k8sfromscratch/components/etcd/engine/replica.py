"""Runs Raft's core (`RawNode`) for one member: writes its entries to disk, sends its messages and applies entries.

    new input ─► feed ─► ready ─► send `messages` at once
                            ├───► write entries and hard state: one frame of the log, synced in a thread
                            │         ─► send `messages_after_persist` ─► advance ─► next ready
                            └───► apply committed entries in the meantime: they are already on this disk

Only one Ready is processed at a time, and input that arrives in the meantime becomes the next one. The order is that
of `raft.node`: nothing is confirmed before it is synced, and nothing is applied that this member could lose. A
new commit index alone needs no sync. It is written with the next frame.

The exception is the commit of a change of members: it is synced before anybody learns of it. A removed member stops,
and a member that forgot the removal in a crash could need its vote.

A single member syncs a single entry directly in the event loop if its disk was fast the last time. Using the thread
would add about 70 µs. Only requests that arrive in this time wait, and together they become one frame,
which the thread writes.

    invariant: after a failed write, nothing more is sent, applied or acknowledged, because the disk's content is unknown
"""

import asyncio
import logging
import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Protocol

from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.components.etcd.disk.wal import Wal
from k8sfromscratch.components.etcd.engine.group import Transport
from k8sfromscratch.components.etcd.raft.node import RawNode, Ready
from k8sfromscratch.components.etcd.raft.types import Entry, HardState, Message, MessageType, ReadState, Snapshot
from k8sfromscratch.storage.interface import DiskFailed, Unavailable

log = logging.getLogger(__name__)


LOG_FAILED = "the write-ahead log failed"
QUICK_S = 0.001
"""The longest sync that may block the event loop."""
MANY_ENTRIES = 16
"""Before it applies so many entries, the event loop lets the log's thread start its sync. Otherwise that thread would get
Python's interpreter lock only afterwards, and the event loop would then wait for the disk without other work.
"""


SYNC_BUCKETS_S = tuple(0.001 * 2**exponent for exponent in range(14))


class ReplicaHost(Protocol):
    @property
    def is_alone(self) -> bool:
        """Whether this member is a majority by itself. If so, no other member waits for its messages."""
        ...

    @property
    def failure(self) -> Exception | None: ...

    @property
    def is_stalled(self) -> bool:
        """Whether too many changes wait for the database file, so that nothing more can be applied."""
        ...

    def feed(self, node: RawNode) -> None:
        """Passes waiting proposals and reads to Raft."""
        ...

    def apply(self, entries: Sequence[Entry]) -> None: ...

    async def install(self, snapshot: Snapshot) -> None:
        """Replaces the database file and the state machine by the snapshot. Returns when it is durable."""
        ...

    def confirm_reads(self, states: Sequence[ReadState]) -> None: ...

    def check_leadership(self) -> None:
        """Checks whether the leader, the role or the term has changed. Is called after each step that can change them."""
        ...

    def fail(self, error: Exception) -> None: ...


def _told(dropping: "Future[None]") -> None:
    """Logs a failure to delete a segment, which only costs disk space."""
    if (error := dropping.exception()) is not None:
        log.warning("cannot delete an old segment of the log: %s", error)


class Replica:
    def __init__(self, node: RawNode, wal: Wal, transport: Transport | None, host: ReplicaHost) -> None:
        self.node, self._wal, self._transport, self._host = node, wal, transport, host
        self._disk = ThreadPoolExecutor(1, thread_name_prefix="wal")
        self.writing: asyncio.Future[None] | None = None
        """The current write or installation."""
        self._scheduled = False
        self._state: HardState | None = None
        """A hard state that is not written yet because only its commit index changed."""
        self.fsyncs = 0
        self.syncs_s = FastHistogram(SYNC_BUCKETS_S)
        self._sync_s = float("inf")
        """The duration of the last sync."""

    def settle(self) -> None:
        """Processes all work at the start, before there are connections. Blocks on the disk."""
        while self.node.has_ready():
            ready = self.node.ready()
            self._state = ready.hard_state or self._state
            if ready.must_sync:
                self._wal.append(ready.entries, self._state)
                self._state = None
            self._host.apply(ready.committed_entries)
            self.node.advance()

    def wake(self) -> None:
        """Schedules `pump` because there is new input."""
        if self.writing is None and not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self.pump)

    def pump(self) -> None:
        """Processes the available work up to the next write."""
        self._scheduled = False
        if self.writing is not None or self._host.failure is not None:
            return
        try:
            self._host.feed(self.node)
            self._host.check_leadership()
            while self.node.has_ready() and not self._host.is_stalled:
                ready = self.node.ready()
                self._state = ready.hard_state or self._state
                changes_members = any(entry.type for entry in ready.committed_entries)
                if changes_members and not self._write_here(ready):
                    return
                self._send(ready.messages)
                if ready.must_sync and not changes_members:
                    if not self._is_quick(ready):
                        self._write(ready)
                        return
                    if not self._write_here(ready):
                        return
                self._apply(ready)
                self._end(ready)
                self._host.feed(self.node)
        except Exception as error:
            self._fail("the state machine failed", error)

    def drop_segments(self, below: int) -> None:
        """Deletes old segments of the log in its thread."""
        if self._wal.droppable(below):
            self._disk.submit(self._wal.drop_below, below).add_done_callback(_told)

    def close(self) -> None:
        self._disk.shutdown()
        self._wal.close()

    def _write(self, ready: Ready) -> None:
        loop = asyncio.get_running_loop()
        state, self._state = self._state, None
        if ready.snapshot is not None:
            self.writing = loop.create_task(self._install(ready, ready.snapshot, state), name="snapshot")
        else:
            self._wal.syncing.clear()
            self.writing = loop.run_in_executor(self._disk, self._append, ready.entries, state)
            if len(ready.committed_entries) >= MANY_ENTRIES:
                self._wal.syncing.wait(QUICK_S)
        self.writing.add_done_callback(lambda done: self._written(ready, done))
        if ready.snapshot is None:
            self._apply(ready)

    def _is_quick(self, ready: Ready) -> bool:
        return len(ready.entries) == 1 and self._sync_s <= QUICK_S and self._host.is_alone and ready.snapshot is None

    def _write_here(self, ready: Ready) -> bool:
        state, self._state = self._state, None
        if state is None and not ready.entries:
            return True
        try:
            self._append(ready.entries, state)
        except Exception as error:
            self._fail(LOG_FAILED, error)
            return False
        self.fsyncs += 1
        return True

    def _append(self, entries: Sequence[Entry], state: HardState | None) -> None:
        began_s = time.perf_counter()
        self._wal.append(entries, state)
        self._sync_s = time.perf_counter() - began_s
        self.syncs_s.observe(self._sync_s)

    async def _install(self, ready: Ready, snapshot: Snapshot, state: HardState | None) -> None:
        """Installs the snapshot before it restarts the log: a log after a missing snapshot could not be read."""
        await self._host.install(snapshot)
        await asyncio.get_running_loop().run_in_executor(
            self._disk, self._wal.restart, snapshot.index, snapshot.term, ready.entries, state
        )

    def _written(self, ready: Ready, done: "asyncio.Future[None]") -> None:
        self.writing = None
        error = asyncio.CancelledError() if done.cancelled() else done.exception()
        if error is not None:
            self._fail(LOG_FAILED, error)
            return
        if self._host.failure is not None:
            return
        self.fsyncs += 1
        try:
            if ready.snapshot is not None:
                self._apply(ready)
            self._end(ready)
        except Exception as failed:
            self._fail("the state machine failed", failed)
            return
        self.pump()

    def _apply(self, ready: Ready) -> None:
        if ready.committed_entries:
            self._host.apply(ready.committed_entries)
        if ready.read_states:
            self._host.confirm_reads(ready.read_states)

    def _end(self, ready: Ready) -> None:
        self._send(ready.messages_after_persist)
        self.node.advance()
        self._host.check_leadership()

    def _send(self, messages: Sequence[Message]) -> None:
        if not messages or self._transport is None:
            return
        plain = [message for message in messages if message.type != MessageType.SNAP]
        if plain:
            self._transport.send(plain)
        for message in messages:
            if message.type == MessageType.SNAP:
                self._transport.send_snapshot(message)

    def _fail(self, what: str, error: BaseException) -> None:
        of_disk = isinstance(error, OSError)
        log.critical("%s, so this member stops: %s", what, error, exc_info=None if of_disk else error)
        self._host.fail((DiskFailed if of_disk else Unavailable)(f"{what}: {error}"))
