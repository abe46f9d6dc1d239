"""The storage engine of one cluster member: replicates changes through Raft, stores them on disk and applies them.

    propose ─► proposals ─► Raft ─► one frame of the log, synced in a thread ─► committed ─► applied in order
                             ▲ ▼                        ─► the caller gets the result, watchers get the events
                         other members                  ─► regularly: database file, then delete the old log
                         (`group.Transport`)

A single member works the same way as a group of one: its own frame is the majority.

`Engine` creates the parts and offers the operations of the cluster. Each part has one responsibility:

    proposals, reads   waiting requests               replica      the order of writing, sending and applying
    pipeline           what happens at each step      applier      committed entries
    database           the database file              lessor       expiry of leases
    leadership         the leader and its transfer    lifecycle    whether this member serves
    peers              messages and snapshots of other members

Reads return only durable data: a value becomes visible when it is on the disks of a majority and of this member.

    invariant: `applied` is the index of the last entry in the store, and the database file never contains more than the
    log
"""

import asyncio
import shutil
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.disk.commit_mark import CommitMark, mark_path
from k8sfromscratch.components.etcd.disk.reserve import Reserve
from k8sfromscratch.components.etcd.engine.applier import Applier, Published
from k8sfromscratch.components.etcd.engine.data_directory import Opened, open_data
from k8sfromscratch.components.etcd.engine.database import Database
from k8sfromscratch.components.etcd.engine.entries import encode_member
from k8sfromscratch.components.etcd.engine.force_new_cluster import continue_alone
from k8sfromscratch.components.etcd.engine.group import ALONE, Group, MemberInfo
from k8sfromscratch.components.etcd.engine.leadership import Leadership
from k8sfromscratch.components.etcd.engine.lessor import Lessor
from k8sfromscratch.components.etcd.engine.lifecycle import Lifecycle
from k8sfromscratch.components.etcd.engine.peer_exchange import PeerExchange
from k8sfromscratch.components.etcd.engine.pipeline import Parts, Pipeline
from k8sfromscratch.components.etcd.engine.proposals import Done, Overloaded, Proposals, create_waiter
from k8sfromscratch.components.etcd.engine.reads import RETRY_S, Reads, Served
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.raft.node import RawNode, Status
from k8sfromscratch.components.etcd.raft.state import Config
from k8sfromscratch.components.etcd.raft.types import ConfChangeV2, Role
from k8sfromscratch.storage.interface import Unavailable

__all__ = ["QUOTA_BYTES", "TXN_OPS_MAX", "Done", "Engine", "Overloaded"]

TXN_OPS_MAX = 128
QUOTA_BYTES = 2 * 1024 * 1024 * 1024


class Engine:
    """The engine's interface for services. The module's docstring lists its parts."""

    def __init__(self, opened: Opened, data_dir: Path, env: Env, quota_bytes: int, group: Group) -> None:
        self.group, self.machine, self.store = group, opened.machine, opened.machine.store
        ticks = max(round(group.election_s / group.heartbeat_s), 2)
        timeout_ticks = round(group.request_timeout_s / group.heartbeat_s)
        self.lifecycle = Lifecycle(group, self._end_all)
        config = Config(id=group.member_id, election_tick=ticks, pre_vote=group.pre_vote)
        self.node = RawNode(config, env.rng, opened.start, lambda: self.peers.create_snapshot())
        self.proposals = Proposals(env.rng, timeout_ticks)
        self.reads = Reads(env.rng, group.member_id, timeout_ticks, max(round(RETRY_S / group.heartbeat_s), 1))
        self.applier = Applier(opened.machine, opened.meta, self.node, self.proposals, env.clock, self._members_changed)
        self.leadership = Leadership(self.node, self.applier, env.clock)
        self.database = Database(opened.backend, opened.meta, quota_bytes, self.applier, self.lifecycle)
        self._mark = CommitMark(mark_path(opened.wal.folder))
        parts = Parts(
            self.node,
            self.proposals,
            self.reads,
            self.applier,
            self.database,
            self.leadership,
            self.lifecycle,
            self._mark,
            env.clock,
        )
        self.pipeline = Pipeline(parts, opened.wal, group, data_dir / "incoming")
        self.replica = self.pipeline.replica
        self.peers = PeerExchange(self.node, self.pipeline, self.database, self.lifecycle, data_dir / "incoming")
        self.database.on_commit = lambda meta: self.pipeline.trim_log(meta, is_sending=self.peers.is_sending)
        self.lessor = Lessor(
            self.store, env.clock, lambda: self.is_leader, self._propose_as_leader, group.lease_checkpoint_s
        )
        self._is_opened = False

    @classmethod
    async def open(
        cls,
        data_dir: Path,
        env: Env,
        *,
        quota_bytes: int = QUOTA_BYTES,
        group: Group | None = None,
        wal_dir: Path | None = None,
        sync: bool = True,
        reserved_bytes: int = 0,
    ) -> "Engine":
        """Opens a data directory, which remains locked until `close`, and repairs the end of the log.

        A member that is a majority by itself leads when this returns. `open_data` describes `wal_dir` and `sync`.
        The log and the database each get half of `reserved_bytes` (`disk.reserve`).
        Raises WalError, OSError, and ForeignData if the directory belongs to another member or cluster.
        """
        own, now = group or ALONE, env.clock.monotonic()

        def work() -> Engine:
            open_member = partial(open_data, data_dir, own, quota_bytes, now, wal_dir=wal_dir, sync=sync)
            if own.alone_from_now:
                continue_alone(open_member, env, own)
            opened = open_member()
            try:
                opened.wal.reserve, opened.backend.reserve = Reserve(reserved_bytes // 2), Reserve(reserved_bytes // 2)
                for folder in (data_dir / "incoming", data_dir / "outgoing"):
                    if any(folder.glob("*")):  # a full disk has no room for a new directory
                        shutil.rmtree(folder)
                    folder.mkdir(mode=0o700, exist_ok=True)
                engine = cls(opened, data_dir, env, quota_bytes, own)
                engine.replica.settle()
                if engine.applier.conf_state.voters == (own.member_id,):
                    engine.node.campaign()
                    engine.replica.settle()
            except BaseException:
                opened.wal.close()
                opened.backend.close()
                raise
            return engine

        engine = await asyncio.to_thread(work)
        engine._is_opened = True
        engine._members_changed()
        engine.pipeline.check_leadership()
        return engine

    async def run(self) -> None:
        """Runs timers, commits and leases until it is canceled.

        Raises an error if a disk fails or this member was removed. The process must then end; the log is intact.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._tick_often(), name="ticks")
            tasks.create_task(self.database.commit_often(self._is_idle), name="commits")
            tasks.create_task(self.lessor.run(), name="leases")

    def _is_idle(self) -> bool:
        """Returns whether this is the only member, and has no proposal. No timer has work then."""
        return self.leadership.is_alone and len(self.members) == 1 and not self.proposals.count

    async def _tick_often(self) -> None:
        while True:
            await self.lifecycle.pause(self.group.heartbeat_s, is_idle=self._is_idle())
            if self.lifecycle.failure is not None:
                raise self.lifecycle.failure
            self.node.tick()
            self.proposals.tick()
            self.reads.tick()
            self.replica.wake()
            self.lifecycle.tick(is_leader=self.node.role == Role.LEADER)

    async def close(self) -> None:
        """Finishes current writes, commits the database file and closes everything. New proposals fail. A single
        member also finishes the accepted proposals.
        """
        self.lifecycle.is_closed = True
        while self.lifecycle.failure is None and self.leadership.is_alone and self.proposals.count:
            with suppress(Unavailable):  # queued proposals may wait for this commit; `failure` contains an error
                await self.database.commit()
            self.replica.pump()
            await self._written()
        is_sound = self.lifecycle.close()
        await self._written()
        self._end_all(self.lifecycle.refusal())
        await self.pipeline.snapshot_receiver.settle()
        await self.database.settle()
        if is_sound:
            with suppress(Unavailable):  # the error is logged, and the log contains everything
                await self.database.finish()
        self.replica.close()
        self.database.close()
        self._mark.close()

    async def _written(self) -> None:
        while self.replica.writing is not None:
            await asyncio.wait([self.replica.writing])

    def _end_all(self, error: Exception) -> None:
        """Fails all waiting requests."""
        self.leadership.is_alone = False
        self.proposals.fail(error)
        self.reads.fail(error)
        self.pipeline.snapshot_receiver.look_again.set()

    # Proposals and reads

    def subscribe(self, published: Published) -> None:
        """Calls `published(revision, events)` for every applied revision in order. The events contain prev_kv."""
        self.applier.subscribers.append(published)

    def propose(self, kind: int, payload: bytes, op: Any, done: Done | None = None) -> None:
        """Proposes a change. Calls `done` once: with the result when the change is durable and applied here, or with
        an error, for example a timeout.
        """
        if self.lifecycle.is_serving:
            self.proposals.add(kind, payload, op, done)
            self._wake()
        elif done is not None:
            done(None, self.lifecycle.refusal())

    def _wake(self) -> None:
        self.replica.wake()
        self.lifecycle.end_pauses()

    def _propose_as_leader(self, kind: int, payload: bytes, op: Any, done: Done) -> None:
        """Proposes a change only if this member still leads in the current term."""
        if self.lifecycle.is_serving:
            self.proposals.add(kind, payload, op, done, term=self.node.term)
            self._wake()
        else:
            done(None, self.lifecycle.refusal())

    async def propose_and_wait(self, kind: int, payload: bytes, op: Any) -> Any:
        """Proposes a change and returns its result."""
        future, done = create_waiter()
        self.propose(kind, payload, op, done)
        return await future

    def linearizable(self, done: Served) -> None:
        """Calls `done` when this member has applied every write that was acknowledged anywhere before the call.

        A single voter calls it at once. If this cannot be confirmed, `done` gets RequestTimedOut, LeaderChanged or the
        member's failure.
        """
        if not self.lifecycle.is_serving:
            done(self.lifecycle.refusal())
        elif self.leadership.is_alone:
            done(None)
        else:
            self.reads.ask(done)
            self.replica.wake()

    async def read_barrier(self) -> None:
        """Waits for the same. Raises Unavailable."""
        future, done = create_waiter()
        self.linearizable(lambda error: done(None, error))
        await future

    # The cluster

    @property
    def members(self) -> Mapping[int, MemberInfo]:
        return self.machine.membership.members

    @property
    def removed(self) -> Set[int]:
        return self.machine.membership.removed

    @property
    def leader(self) -> int:
        """The ID of the leader, or 0 if it is unknown."""
        return self.node.lead

    @property
    def is_leader(self) -> bool:
        """Whether this member leads and has applied an entry of its term. Only then it knows the expiry times of
        leases and may renew and revoke them.
        """
        return self.leadership.is_leader

    @property
    def term(self) -> int:
        return self.node.term

    @property
    def applied(self) -> int:
        return self.applier.index

    @property
    def committed(self) -> int:
        return self.node.log.committed

    def status(self) -> Status:
        """Returns Raft's status. `members` is only known on the leader."""
        return self.node.status()

    def on_lead_changed(self, changed: Callable[[int], None]) -> None:
        """Calls `changed(leader)` when the leader changes (0 without a leader), and when `is_leader` becomes true."""
        self.leadership.listeners.append(changed)

    def on_restored(self, restored: Callable[[int], None]) -> None:
        """Calls `restored(revision)` after a leader's snapshot has replaced the state.

        `store`, `state_machine` and their parts remain the same objects with new content. `revision` is the store's
        revision before. Later revisions were not published, so watches must read them from the history.
        """
        self.pipeline.on_restored.append(restored)

    async def change_members(self, change: ConfChangeV2, member: MemberInfo | None) -> None:
        """Changes one member and returns when the change is applied here. `member` describes an added member.

        Works on any member that knows a leader. Raises MembershipRefused, Unavailable, and ValueError for several
        changes.
        """
        if len(change.changes) != 1:
            raise ValueError("only one member can be changed at a time")
        self.lifecycle.check_serving()
        future, done = create_waiter()
        self.proposals.add_change(change, member, done)
        self._wake()
        await future

    async def update_member(self, info: MemberInfo) -> None:
        """Changes the name and URLs of a member. Raises MembershipRefused, Unavailable."""
        await self.propose_and_wait(Kind.MEMBER, encode_member(info), info)

    async def transfer_leadership(self, to: int) -> None:
        """Makes another member the leader. Raises NotLeader, BadTransferee, TransferTimedOut."""
        await self.leadership.transfer(to, self.replica.wake, 2 * self.group.election_s)

    def _members_changed(self) -> None:
        self.lifecycle.end_pauses()
        if self._is_opened and self.group.transport is not None:
            self.group.transport.members_changed(dict(self.members), set(self.removed))
        if self.group.member_id in self.removed:
            self.lifecycle.leave()
