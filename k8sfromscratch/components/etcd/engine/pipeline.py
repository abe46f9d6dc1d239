"""Connects the parts of the storage engine: passes waiting requests to Raft, and committed entries to the state.

    proposals, reads ─ feed ─► replica (Raft, log, transport) ─ apply ─► applier ─► results, events
                                                              ─ install ─► database file and state machine

`replica` decides when each step happens. This module defines what it does.
"""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.etcd.disk.commit_mark import CommitMark
from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity, Meta
from k8sfromscratch.components.etcd.disk.wal import Wal
from k8sfromscratch.components.etcd.engine.applier import Applier
from k8sfromscratch.components.etcd.engine.database import Database
from k8sfromscratch.components.etcd.engine.group import Group
from k8sfromscratch.components.etcd.engine.leadership import Leadership
from k8sfromscratch.components.etcd.engine.lifecycle import Lifecycle
from k8sfromscratch.components.etcd.engine.log_retention import LogRetention
from k8sfromscratch.components.etcd.engine.proposals import Proposals
from k8sfromscratch.components.etcd.engine.reads import Reads
from k8sfromscratch.components.etcd.engine.replica import Replica
from k8sfromscratch.components.etcd.engine.snapshot_receiver import SnapshotReceiver
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.types import Entry, Message, ProposalDropped, ReadState, Snapshot

log = logging.getLogger(__name__)

FRESH_MAX = 100_000
"""The number of changes that may wait for the database file. If its disk is slower than that of the log, proposals
wait. At twice the number everything waits, because other members may be proposing.
"""


@dataclass(frozen=True, slots=True)
class Parts:
    """The parts of an engine that the pipeline connects."""

    node: RawNode
    proposals: Proposals
    reads: Reads
    applier: Applier
    database: Database
    leadership: Leadership
    lifecycle: Lifecycle
    mark: CommitMark
    clock: Clock


class Pipeline:
    """Implements `replica.ReplicaHost` and `snapshot_receiver.ReceiverHost`."""

    def __init__(self, parts: Parts, wal: Wal, group: Group, incoming: Path) -> None:
        """`incoming` is the directory of received snapshots."""
        self._parts = parts
        self.replica = Replica(parts.node, wal, group.transport, self)
        self._retention = LogRetention(parts.node.log, group.catch_up_entries)
        identity = Identity(group.cluster_id, group.member_id)
        self.snapshot_receiver = SnapshotReceiver(incoming, identity, parts.database.quota_bytes, parts.clock, self)
        self.on_restored: list[Callable[[int], None]] = []
        """Called after a snapshot was installed, with the store's revision before."""

    # Called by `replica`

    @property
    def is_alone(self) -> bool:
        return self._parts.leadership.is_alone

    @property
    def failure(self) -> Exception | None:
        return self._parts.lifecycle.failure

    @property
    def is_stalled(self) -> bool:
        return self._parts.database.backend.fresh >= 2 * FRESH_MAX

    def fail(self, error: Exception) -> None:
        self._parts.lifecycle.fail(error)

    def feed(self, node: RawNode) -> None:
        if self._parts.database.backend.fresh < FRESH_MAX:
            self._parts.proposals.feed(node)
        self._parts.reads.feed(node)

    def apply(self, entries: Sequence[Entry]) -> None:
        parts = self._parts
        parts.applier.apply(entries)
        if not parts.leadership.is_alone:
            parts.mark.move(parts.applier.index)
        parts.reads.serve(parts.applier.index)
        parts.leadership.confirm()

    def confirm_reads(self, states: Sequence[ReadState]) -> None:
        self._parts.reads.confirm(states, self._parts.applier.index)

    def check_leadership(self) -> None:
        self.snapshot_receiver.look_again.set()
        if self._parts.leadership.update(self._on_new_leader):
            self.replica.wake()

    def _on_new_leader(self, leader: int) -> None:
        self._parts.proposals.leader_changed(leader)
        self._parts.reads.leader_changed()

    async def install(self, snapshot: Snapshot) -> None:
        parts, received = self._parts, self.snapshot_receiver.of(snapshot)
        before = parts.applier.machine.store.revision

        async def work() -> None:
            parts.database.replaced(received.file, received.meta)
            parts.applier.take_over(received.machine, received.meta)

        await parts.database.exclusively(work)
        log.info("installed a snapshot up to entry %d", snapshot.index)
        for restored in self.on_restored:
            restored(before)
        parts.reads.serve(parts.applier.index)  # reads may have waited for an entry in the snapshot

    # Called by `snapshot_receiver`

    def check_serving(self) -> None:
        self._parts.lifecycle.check_serving()

    def step(self, message: Message) -> None:
        """Passes a message of another member to Raft."""
        if self._parts.lifecycle.failure is not None or self._parts.lifecycle.is_closed:
            return
        try:
            self._parts.node.step(message)
        except ProposalDropped:
            log.debug("dropped a proposal of member %x", message.from_)
        self.replica.wake()

    def is_installing(self, snapshot: Snapshot) -> bool:
        return self._parts.node.log.pending_snapshot == snapshot

    @property
    def is_busy(self) -> bool:
        return self.replica.writing is not None

    # Called after commits of the database file

    def trim_log(self, meta: Meta, *, is_sending: bool) -> None:
        """Deletes log entries that are in the database file and probably not needed by slow members.

        Keeps more of them if `is_sending`: while another member receives a snapshot.
        """
        node = self._parts.node
        surplus = self._retention.surplus(min(meta.index, node.log.applied), sending=is_sending)
        if surplus:
            node.compact(surplus)
        self.replica.drop_segments(node.log.offset + 1)
        self.replica.wake()
