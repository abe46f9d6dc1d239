"""The Raft state of one member (figure 2) and the transitions between its roles.

The modules `election`, `replication`, `reads` and `step` handle messages.

           timeout                  majority of pre-votes            majority of votes
FOLLOWER ────────────► PRE_CANDIDATE ───────────────────► CANDIDATE ──────────────────► LEADER
    ▲                        │                                │                            │
    └── a message from a leader of this term, or any message of a later term ◄─────────────┘

invariant (election safety, §5.2): a member votes for at most one candidate per term, and `vote` is on disk before the
vote is sent
invariant: `term` never decreases; `vote` changes only together with the term, or from NONE
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Protocol

from k8sfromscratch.components.etcd.raft.confchange import Configuration
from k8sfromscratch.components.etcd.raft.log import RaftLog
from k8sfromscratch.components.etcd.raft.progress import Progress
from k8sfromscratch.components.etcd.raft.types import NONE, HardState, Message, MessageType, ReadState, Role, Snapshot

SPREAD_HEARTBEATS = 10
"""The random part of an election timeout only has to keep the candidates a round trip apart. In upstream etcd, it grows
with the timeout, which doubles the longest time without a leader. Both are the same with the default timeout.
"""


class Random(Protocol):
    """The source of random election timeouts, for example a `random.Random`."""

    def randrange(self, start: int, stop: int, /) -> int: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Config:
    id: int
    election_tick: int = 10
    """Ticks without a leader before an election. Each member adds a random number of ticks, which is less than this
    one and than `SPREAD_HEARTBEATS` heartbeats.
    """
    heartbeat_tick: int = 1
    max_size_per_message: int = 512 * 1024
    max_committed_size_per_ready: int = 4 * 1024 * 1024
    max_uncommitted_size: int = 64 * 1024 * 1024
    """Limits the leader's uncommitted proposals in bytes. Without a quorum they would otherwise fill its memory."""
    max_inflight_messages: int = 512
    max_inflight_bytes: int = 8 * 1024 * 1024
    max_pending_reads: int = 4096
    check_quorum: bool = True
    pre_vote: bool = True


@dataclass(slots=True)
class PendingRead:
    index: int
    request: Message
    acks: set[int]


@dataclass(slots=True)
class Raft:
    config: Config
    random: Random
    log: RaftLog
    conf: Configuration
    snapshot_source: Callable[[], Snapshot | None]
    """Returns a snapshot for a member that lags, or None while it is being created. Called again later in that case.
    """
    term: int = 0
    vote: int = NONE
    role: Role = Role.FOLLOWER
    lead: int = NONE
    votes: dict[int, bool] = field(default_factory=dict)
    progress: dict[int, Progress] = field(default_factory=dict)
    lead_transferee: int = NONE
    pending_conf_index: int = 0
    """A leader proposes no configuration change until it has applied the entry at this index (§6)."""
    uncommitted_bytes: int = 0
    election_elapsed: int = 0
    heartbeat_elapsed: int = 0
    election_timeout: int = 0
    pending_reads: list[PendingRead] = field(default_factory=list)
    """In order of arrival. A confirmed read also confirms all earlier ones."""
    early_reads: list[Message] = field(default_factory=list)
    """Read requests that wait until this leader has committed an entry of its own term (§8)."""
    read_states: list[ReadState] = field(default_factory=list)
    outbox: list[Message] = field(default_factory=list)

    @property
    def id(self) -> int:
        return self.config.id

    @property
    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.log.committed)

    @property
    def is_promotable(self) -> bool:
        """Whether this member may start an election: it is a voter and has no snapshot to restore."""
        return self.conf.is_voter(self.id) and self.log.pending_snapshot is None

    @property
    def has_committed_in_own_term(self) -> bool:
        return self.log.term(self.log.committed) == self.term

    @property
    def voters(self) -> set[int]:
        return self.conf.voters | self.conf.outgoing

    def send(self, message: Message) -> None:
        """Puts a message into the outbox and sets its sender and term.

        Vote requests have their own term. Messages that are forwarded to a leader have term 0.
        """
        local = message.type in (MessageType.PROP, MessageType.READ_INDEX, MessageType.TRANSFER_LEADER)
        term = message.term or (0 if local else self.term)
        self.outbox.append(replace(message, from_=message.from_ or self.id, term=term))

    # The roles

    def become_follower(self, term: int, lead: int) -> None:
        self._reset(term)
        self.role, self.lead = Role.FOLLOWER, lead

    def become_pre_candidate(self) -> None:
        """Starts a pre-vote (thesis §9.6).

        Keeps term and vote, so that a member that cannot win does not disturb the group.
        """
        assert self.role != Role.LEADER
        self.role, self.lead, self.votes = Role.PRE_CANDIDATE, NONE, {}

    def become_candidate(self) -> None:
        assert self.role != Role.LEADER
        self._reset(self.term + 1)
        self.vote, self.role = self.id, Role.CANDIDATE

    def become_leader(self) -> None:
        """Makes this member the leader. The caller must then append an empty entry.

        Only an entry of the leader's own term commits older entries (§5.4.2, §8).
        """
        assert self.role == Role.CANDIDATE
        self._reset(self.term)
        self.role, self.lead = Role.LEADER, self.id
        own = self.progress[self.id]
        own.become_replicate()
        own.recent_active = True
        # The log may contain an uncommitted configuration change: apply the whole log before proposing another.
        self.pending_conf_index = self.log.last_index

    def _reset(self, term: int) -> None:
        if term != self.term:
            self.term, self.vote = term, NONE
        self.lead = self.lead_transferee = NONE
        self.restart_election_timer()
        self.heartbeat_elapsed = 0
        self.votes = {}
        self.pending_conf_index = self.uncommitted_bytes = 0
        self.pending_reads, self.early_reads = [], []
        self.progress = {}
        self.sync_progress()
        for member, progress in self.progress.items():
            progress.match = self.log.stable if member == self.id else 0

    def restart_election_timer(self) -> None:
        tick = self.config.election_tick
        spread = min(tick, SPREAD_HEARTBEATS * self.config.heartbeat_tick)
        self.election_elapsed, self.election_timeout = 0, self.random.randrange(tick, tick + spread)

    def sync_progress(self) -> None:
        """Creates and removes `progress` entries so that there is one for each member of the configuration."""
        for gone in self.progress.keys() - self.conf.members:
            del self.progress[gone]
        for member in self.conf.members - self.progress.keys():
            new = Progress(self.log.last_index + 1, self.config.max_inflight_messages, self.config.max_inflight_bytes)
            new.recent_active = True  # a new member had no chance to respond before the next quorum check
            self.progress[member] = new
        for member, progress in self.progress.items():
            progress.learner = not self.conf.is_voter(member)
