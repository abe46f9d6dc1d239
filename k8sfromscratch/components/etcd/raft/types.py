"""Data types of the Raft protocol: entries, messages, hard state and configurations, with the names of raftpb.

All types are immutable. The module `raftpb` encodes them.

RaftError
  ├ ProposalDropped     a proposal or read cannot start: there is no leader, a leadership transfer is in progress, too
  │                     much is uncommitted, or the configuration change is not allowed now
  └ ConfChangeRefused   the configuration change is not valid, for example because it removes the last voter
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import NamedTuple

NONE = 0
"""Stands for "no member". Member IDs are greater than 0."""
CAMPAIGN_TRANSFER = b"CampaignTransfer"
"""Context of a vote request in a leadership transfer. Members answer it although the leader is alive."""


class RaftError(Exception):
    pass


class ProposalDropped(RaftError):
    pass


class ConfChangeRefused(RaftError):
    pass


class EntryType(IntEnum):
    NORMAL = 0
    CONF_CHANGE = 1
    CONF_CHANGE_V2 = 2


class MessageType(IntEnum):
    HUP = 0
    BEAT = 1
    PROP = 2
    APP = 3
    APP_RESP = 4
    VOTE = 5
    VOTE_RESP = 6
    SNAP = 7
    HEARTBEAT = 8
    HEARTBEAT_RESP = 9
    UNREACHABLE = 10
    SNAP_STATUS = 11
    CHECK_QUORUM = 12
    TRANSFER_LEADER = 13
    TIMEOUT_NOW = 14
    READ_INDEX = 15
    READ_INDEX_RESP = 16
    PRE_VOTE = 17
    PRE_VOTE_RESP = 18


class Role(IntEnum):
    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2
    PRE_CANDIDATE = 3


@dataclass(frozen=True, slots=True)
class Entry:
    term: int
    index: int
    data: bytes = b""
    type: EntryType = EntryType.NORMAL

    @property
    def size(self) -> int:
        """The size that counts toward the limits: the payload and an estimate of its overhead, in bytes."""
        return len(self.data) + 12


class HardState(NamedTuple):
    """The persistent state (figure 2). It must be on disk before a message that depends on it is sent; only `commit`
    may be older on disk.
    """

    term: int = 0
    vote: int = NONE
    commit: int = 0


class ConfState(NamedTuple):
    """The members at some index. `voters_outgoing` is empty unless the configuration is joint (§6)."""

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()
    voters_outgoing: tuple[int, ...] = ()
    learners_next: tuple[int, ...] = ()
    auto_leave: bool = False


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state up to and including `index`. `data` belongs to the caller: the state, or a name to stream it by."""

    index: int
    term: int
    conf_state: ConfState
    data: bytes = b""


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """A message of any type, as in raftpb. `from_` is raftpb's `from`. Term 0 marks a local or forwarded message."""

    type: MessageType
    to: int = NONE
    from_: int = NONE
    term: int = 0
    log_term: int = 0
    index: int = 0
    entries: tuple[Entry, ...] = ()
    commit: int = 0
    snapshot: Snapshot | None = None
    reject: bool = False
    reject_hint: int = 0
    context: bytes = b""
    commit_term: int = 0
    """In vote requests and responses: the term of the entry at `commit`.

    raft.proto has no such field, so upstream's members ignore it.
    """


class ConfChangeType(IntEnum):
    ADD_NODE = 0
    REMOVE_NODE = 1
    UPDATE_NODE = 2
    ADD_LEARNER_NODE = 3


class ConfChangeTransition(IntEnum):
    """How to leave the joint configuration. AUTO: use one only if more than one voter changes. IMPLICIT: leave it
    automatically. EXPLICIT: leave it after an empty change.
    """

    AUTO = 0
    JOINT_IMPLICIT = 1
    JOINT_EXPLICIT = 2


class ConfChangeSingle(NamedTuple):
    type: ConfChangeType
    node_id: int


class ConfChangeV2(NamedTuple):
    """A configuration change. Without changes and with AUTO, it leaves the joint configuration."""

    changes: tuple[ConfChangeSingle, ...] = ()
    transition: ConfChangeTransition = ConfChangeTransition.AUTO
    context: bytes = b""

    @property
    def leaves_joint(self) -> bool:
        return not self.changes and self.transition == ConfChangeTransition.AUTO

    @property
    def needs_joint(self) -> bool:
        return self.transition != ConfChangeTransition.AUTO or len(self.changes) > 1


@dataclass(frozen=True, slots=True)
class ReadState:
    """The read with this context may be served as soon as `index` is applied (thesis §6.4)."""

    index: int
    context: bytes
