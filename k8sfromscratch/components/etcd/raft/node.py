"""RawNode: one member of a Raft group without clock, network or disk.

The caller passes in ticks, messages and proposals, and processes the work that `ready()` returns:

    while running:
        node.tick() every tick; node.step(m) for every received message; node.propose(...), node.read_index(...)
        if node.has_ready():
            ready = node.ready()
            1. send ready.messages                      at once, in parallel with step 2 (thesis §10.2.1)
            2. save ready.snapshot, if any; write ready.entries, then ready.hard_state; fdatasync if ready.must_sync
            3. send ready.messages_after_persist        only after step 2: they confirm stored entries and votes
            4. apply ready.snapshot, then ready.committed_entries in order;
               call node.apply_conf_change(entry) for entries of type CONF_CHANGE*
            5. serve ready.read_states whose index is applied
            node.advance()                              after steps 2 and 4

Between `ready()` and `advance()` the caller may call everything except `ready()`. Proposals that arrive during a disk
write form the next batch. Committed entries are already on this member's disk, so step 4 may run in parallel with step
2 if there is no snapshot. Written entries replace the entries on disk from the index of the first one on.

At a restart, RawNode receives what is on disk (`Start`): the hard state, the entries after the snapshot, `applied` (the
index up to which the state machine has stored its state) and the configuration at that index. RawNode returns each
committed entry after `applied` again, once.

All members of a new group begin with `first_start(members)`: as if entry 1 of term 1 had created the group and were in
a snapshot. A member that joins later begins with `joining()`: it knows no other members, waits for a leader's message,
and always receives a snapshot first. If it replayed the log from an empty configuration instead, the first
configuration change would make it a majority of one.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from k8sfromscratch.components.etcd.raft import confchange, election, raftpb, replication, step
from k8sfromscratch.components.etcd.raft.confchange import Configuration
from k8sfromscratch.components.etcd.raft.log import RaftLog
from k8sfromscratch.components.etcd.raft.progress import ProgressState
from k8sfromscratch.components.etcd.raft.state import Config, Raft, Random
from k8sfromscratch.components.etcd.raft.types import (
    NONE,
    ConfChangeRefused,
    ConfChangeV2,
    ConfState,
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    ProposalDropped,
    ReadState,
    Role,
    Snapshot,
)

_BEFORE_PERSIST = (
    MessageType.APP,
    MessageType.HEARTBEAT,
    MessageType.SNAP,
    MessageType.TIMEOUT_NOW,
    MessageType.PROP,
    MessageType.READ_INDEX,
)
"""Messages that confirm nothing about this member's disk except its term, so they need not wait for a write."""


@dataclass(frozen=True, slots=True)
class Ready:
    """Work for the caller. The module's docstring lists the order."""

    hard_state: HardState | None
    entries: Sequence[Entry]
    snapshot: Snapshot | None
    messages: Sequence[Message]
    messages_after_persist: Sequence[Message]
    committed_entries: Sequence[Entry]
    read_states: Sequence[ReadState]
    must_sync: bool
    """True if term, vote, entries or a snapshot changed. A commit index alone may be lost in a crash."""


@dataclass(frozen=True, slots=True)
class MemberStatus:
    match: int
    next: int
    state: ProgressState
    learner: bool
    recent_active: bool


@dataclass(frozen=True, slots=True)
class Status:
    """A member's view of the group. `members` is empty unless this member leads."""

    id: int
    role: Role
    lead: int
    hard_state: HardState
    applied: int
    last_index: int
    conf_state: ConfState
    lead_transferee: int
    members: dict[int, MemberStatus]


class Start(NamedTuple):
    """The stored state from which a member starts."""

    conf_state: ConfState
    hard_state: HardState = HardState()
    entries: Sequence[Entry] = ()
    offset: int = 0
    offset_term: int = 0
    applied: int = 0


def first_start(voters: Sequence[int]) -> Start:
    """Returns the initial state of a new group. It is the same on all members."""
    return Start(ConfState(tuple(sorted(voters))), HardState(1, NONE, 1), offset=1, offset_term=1, applied=1)


def joining() -> Start:
    """Returns the initial state of a member that joins an existing group."""
    return Start(ConfState())


class RawNode:
    def __init__(
        self, config: Config, random: Random, start: Start, snapshot_source: Callable[[], Snapshot | None]
    ) -> None:
        """`start.conf_state` is the configuration at `start.applied`. `offset` and `offset_term` are index and term of
        the snapshot before the first entry.

        `snapshot_source` returns a snapshot with an index of at least `offset` for a member that lags, or None while
        the snapshot is being created.
        """
        if bool(start.conf_state.voters) != bool(start.applied):
            raise ValueError(
                "a member has a configuration if and only if it has applied something: pass both conf_state and"
                " applied, or neither"
            )
        state = start.hard_state
        committed = max(state.commit, start.applied)
        log = RaftLog(
            start.entries,
            offset=start.offset,
            offset_term=start.offset_term,
            committed=committed,
            applied=start.applied,
        )
        self._raft = Raft(
            config,
            random,
            log,
            Configuration.from_state(start.conf_state),
            snapshot_source,
            term=state.term,
            vote=state.vote,
        )
        self._raft.become_follower(state.term, NONE)
        self._persisted = state
        self._ready: Ready | None = None

    # Input

    def tick(self) -> None:
        """Advances the timers of elections and heartbeats by one tick."""
        election.tick(self._raft)

    def step(self, message: Message) -> None:
        """Processes a message from another member. Raises ProposalDropped if the message is a forwarded proposal that
        cannot be appended: ignore the error, the proposing client times out.
        """
        if message.type not in (MessageType.HUP, MessageType.BEAT, MessageType.CHECK_QUORUM):
            step.step(self._raft, message)

    def campaign(self) -> None:
        """Starts an election now."""
        election.start_election(self._raft)

    def propose(self, *payloads: bytes) -> None:
        """Appends the payloads to the log, or forwards them to the leader. Raises ProposalDropped.

        A forwarded payload may be lost. If the caller then proposes it again, the log may contain it twice.
        """
        self._propose(tuple(Entry(0, 0, data) for data in payloads))

    def propose_conf_change(self, change: ConfChangeV2) -> None:
        """Proposes a configuration change. Raises ProposalDropped, or ConfChangeRefused if this member leads and the
        change is not valid for the current configuration.
        """
        if self._raft.role == Role.LEADER and not change.leaves_joint and not self._raft.conf.is_joint:
            confchange.apply_change(self._raft.conf, change)
        self._propose((Entry(0, 0, raftpb.encode_conf_change(change), EntryType.CONF_CHANGE_V2),))

    def _propose(self, entries: tuple[Entry, ...]) -> None:
        step.step(self._raft, Message(type=MessageType.PROP, from_=self._raft.id, entries=entries))

    def read_index(self, context: bytes) -> None:
        """Requests the index that must be applied before a linearizable read. Raises ProposalDropped.

        A ReadState with the same context returns the index. It may never arrive: retry after a timeout. `context`
        must not be empty and must be unique in the group, for example member and counter.
        """
        step.step(self._raft, Message(type=MessageType.READ_INDEX, from_=self._raft.id, context=context))

    def transfer_leadership(self, to: int) -> None:
        """Starts a leadership transfer. It succeeds or fails within an election timeout: check `status().lead`.
        Raises ProposalDropped if there is no leader.
        """
        step.step(self._raft, Message(type=MessageType.TRANSFER_LEADER, from_=to))

    def report_unreachable(self, member: int) -> None:
        """Reports that messages to this member were lost."""
        step.step(self._raft, Message(type=MessageType.UNREACHABLE, from_=member))

    def report_snapshot(self, member: int, *, ok: bool) -> None:
        """Reports whether a snapshot was delivered. The caller must call this for every message of type SNAP."""
        step.step(self._raft, Message(type=MessageType.SNAP_STATUS, from_=member, reject=not ok))

    def apply_conf_change(self, entry: Entry) -> ConfState:
        """Applies a committed configuration change and returns the new configuration. Call it before `advance`.

        A change that is not valid has no effect, on this and on every other member.
        """
        r = self._raft
        if r.log.pending_snapshot is not None:
            return r.conf.to_conf_state()  # a snapshot that arrived meanwhile already contains this change
        try:
            r.conf = confchange.apply_change(r.conf, raftpb.decode_conf_change(entry))
        except ConfChangeRefused:
            return r.conf.to_conf_state()
        r.sync_progress()
        if r.role == Role.LEADER:
            if replication.maybe_commit(r):
                replication.broadcast_append(r)
            else:
                for member in sorted(r.progress.keys() - {r.id}):
                    replication.send_append(r, member, even_empty=False)
            if r.lead_transferee not in r.conf.voters:
                r.lead_transferee = NONE
        return r.conf.to_conf_state()

    def compact(self, index: int) -> None:
        """Removes log entries up to `index`, which must be applied and part of a snapshot from `snapshot_source`."""
        self._raft.log.compact(index)

    # Output

    def has_ready(self) -> bool:
        r = self._raft
        return self._ready is None and bool(
            r.outbox
            or r.read_states
            or r.log.pending_snapshot is not None
            or r.log.stable < r.log.last_index
            or r.hard_state != self._persisted
            or (min(r.log.committed, r.log.stable) > r.log.applied)
        )

    def ready(self) -> Ready:
        """Returns the work to do now. Call `advance` before the next call."""
        assert self._ready is None, "the previous Ready is not finished: call advance first"
        r = self._raft
        state = r.hard_state
        entries = r.log.unstable()
        snapshot = r.log.pending_snapshot
        new_term = (state.term, state.vote) != (self._persisted.term, self._persisted.vote)
        outbox, r.outbox = r.outbox, []
        read_states, r.read_states = r.read_states, []
        now = [m for m in outbox if m.type in _BEFORE_PERSIST and not new_term]
        later = [m for m in outbox if m.type not in _BEFORE_PERSIST or new_term]
        committed = r.log.next_committed(r.config.max_committed_size_per_ready)
        must_sync = new_term or bool(entries) or snapshot is not None
        changed = state if state != self._persisted else None
        self._ready = Ready(changed, entries, snapshot, now, later, committed, read_states, must_sync)
        return self._ready

    def advance(self) -> None:
        """Reports that the last Ready is processed: written, sent and applied."""
        ready, r = self._ready, self._raft
        assert ready is not None, "there is no Ready to finish: call ready first"
        self._ready = None
        if ready.hard_state is not None:
            self._persisted = ready.hard_state
        if ready.snapshot is not None:
            r.log.saved_snapshot(ready.snapshot.index)
        if ready.entries:
            r.log.stable_to(ready.entries[-1].index, ready.entries[-1].term)
        if ready.committed_entries:
            r.log.applied_to(ready.committed_entries[-1].index)
            r.uncommitted_bytes = max(
                0, r.uncommitted_bytes - sum(len(entry.data) for entry in ready.committed_entries)
            )
        replication.handle_persisted(r)
        self._leave_joint()

    def _leave_joint(self) -> None:
        r = self._raft
        if r.role == Role.LEADER and r.conf.auto_leave and r.log.applied >= r.pending_conf_index:
            leave = Entry(0, 0, raftpb.encode_conf_change(ConfChangeV2()), EntryType.CONF_CHANGE_V2)
            try:
                step.propose(r, (leave,))
            except ProposalDropped:  # during a leadership transfer: the next advance or the next leader tries again
                return

    # Status

    @property
    def id(self) -> int:
        return self._raft.id

    @property
    def lead(self) -> int:
        """The current leader, or 0 if it is unknown."""
        return self._raft.lead

    @property
    def role(self) -> Role:
        return self._raft.role

    @property
    def term(self) -> int:
        return self._raft.term

    @property
    def log(self) -> RaftLog:
        """The log, for reading only."""
        return self._raft.log

    @property
    def pending_reads(self) -> int:
        return len(self._raft.pending_reads) + len(self._raft.early_reads)

    def status(self) -> Status:
        r = self._raft
        leads = r.role == Role.LEADER
        members = (
            {
                m: MemberStatus(p.match, p.next, p.state, p.learner, p.recent_active)
                for m, p in sorted(r.progress.items())
            }
            if leads
            else {}
        )
        return Status(
            r.id,
            r.role,
            r.lead,
            r.hard_state,
            r.log.applied,
            r.log.last_index,
            r.conf.to_conf_state(),
            r.lead_transferee,
            members,
        )
