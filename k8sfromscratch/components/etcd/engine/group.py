"""The interface between a storage engine and the network: members of a cluster, messages between them, and errors.

    Engine ──send, send_snapshot, members_changed──► Transport ~~~~ other members
       ▲                                                 │
       └──step, receive_snapshot, report_unreachable, report_snapshot, report_removed

An Engine whose Group has no transport is a single member. All methods are called in the thread of the event loop and
never block.

    Unavailable
      ├ RequestTimedOut      the result of a proposal is unknown; the text is upstream's
      ├ LeaderChanged        the leader changed before it confirmed a read
      ├ NoLeader             the request needs a leader
      └ MemberRemoved        this member was removed from the cluster
    MembershipRefused        a configuration change is not valid; the text is upstream's without "etcdserver: "
      ├ MemberExists, PeerUrlExists, MemberIsRemoved, TooManyLearners
      ├ MemberNotFound
      └ NotLearner, LearnerNotReady, LastVoter
    ForeignData              raised by `Engine.open`
    NotLeader, BadTransferee, TransferTimedOut   raised by a leadership transfer
"""

from collections.abc import Mapping, Sequence, Set
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO, Protocol

from k8sfromscratch.components.etcd.raft.types import Message
from k8sfromscratch.storage.interface import StorageError, Unavailable

REQUEST_TIMEOUT_S = 5.0
"""Timeout of proposals and reads. Two election timeouts are added. The values are upstream's."""


class RequestTimedOut(Unavailable):
    def __init__(self, detail: str = "") -> None:
        super().__init__("request timed out" + (f", {detail}" if detail else ""))


class LeaderChanged(Unavailable):
    def __init__(self) -> None:
        super().__init__("leader changed")


class NoLeader(Unavailable):
    def __init__(self) -> None:
        super().__init__("no leader")


class MemberRemoved(Unavailable):
    def __init__(self) -> None:
        super().__init__("the member has been permanently removed from the cluster")


class MembershipRefused(StorageError):
    """A configuration change is refused, on every member alike, because all apply the same changes in the same order."""

    text = ""

    def __init__(self) -> None:
        super().__init__(self.text)


class MemberExists(MembershipRefused):
    text = "member ID already exist"


class PeerUrlExists(MembershipRefused):
    text = "Peer URLs already exists"


class MemberIsRemoved(MembershipRefused):
    """Member IDs are never reused, because messages of the removed member may still arrive."""

    text = "member ID was removed"


class TooManyLearners(MembershipRefused):
    text = "too many learner members in cluster"


class MemberNotFound(MembershipRefused):
    text = "member not found"


class NotLearner(MembershipRefused):
    text = "can only promote a learner member"


class LearnerNotReady(MembershipRefused):
    text = "can only promote a learner member which is in sync with leader"


class LastVoter(MembershipRefused):
    text = "re-configuration failed due to not enough started members"


class ForeignData(StorageError):
    """The data directory belongs to another member or cluster."""


class NotLeader(StorageError):
    def __init__(self) -> None:
        super().__init__("not leader")


class BadTransferee(StorageError):
    def __init__(self) -> None:
        super().__init__("bad leader transferee")


class TransferTimedOut(RequestTimedOut):
    def __init__(self) -> None:
        super().__init__("leader transfer took too long")


@dataclass(frozen=True, slots=True)
class MemberInfo:
    """A member as `etcdctl member list` shows it. Before its first start it has no name and no client URLs."""

    id: int
    name: str = ""
    peer_urls: tuple[str, ...] = ()
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False


class Transport(Protocol):
    """Sends messages to the members of the last call of `members_changed`. It may lose, repeat and reorder messages,
    but must not change them.
    """

    def send(self, messages: Sequence[Message]) -> None:
        """Sends messages to the members `message.to`. Must not block or call the engine. Later it reports lost
        messages with `engine.report_unreachable(id)`.
        """
        ...

    def send_snapshot(self, message: Message) -> None:
        """Starts to send a snapshot in the background (`message` is a MsgSnap).

        It streams message and file from `async with engine.snapshot_for_peer(message) as (message, file)`. In any case
        it calls `engine.report_snapshot(message.to, ok=...)` once at the end.
        """
        ...

    def members_changed(self, members: Mapping[int, MemberInfo], removed: Set[int]) -> None:
        """Receives all current members, including this one, and the IDs of removed members. Called when the engine is
        opened and after each change.
        """
        ...


class PeerEngine(Protocol):
    """The engine's interface for the transport. `Engine.peers` implements it."""

    incoming: Path
    """The directory for snapshots that are being received, on the file system of the data. Emptied at the start."""

    def step(self, message: Message) -> None:
        """Processes a message of another member. MsgSnap is passed to `receive_snapshot` instead."""
        ...

    def report_unreachable(self, member: int) -> None: ...

    def report_snapshot(self, member: int, *, ok: bool) -> None: ...

    def snapshot_for_peer(self, message: Message) -> AbstractAsyncContextManager[tuple[Message, BinaryIO]]:
        """Provides the message with the index of the file, and the file at its beginning. Raises Unavailable, OSError."""
        ...

    async def receive_snapshot(self, message: Message, file: Path) -> None:
        """Installs a snapshot, or deletes it if it is outdated. Returns when it is durable.

        `message` is a MsgSnap, and `file` is complete, checked and in the directory `incoming`. Raises Unavailable,
        and StorageError if the file does not match the message.
        """
        ...

    def report_removed(self) -> None:
        """Stops this member, because another one has reported its removal. It may have missed the log entry.

        From now on, it rejects requests, and `run` raises MemberRemoved.
        """
        ...


@dataclass(frozen=True)
class Group:
    """The identity of a member, its cluster and its settings. IDs are greater than 0."""

    member_id: int
    cluster_id: int
    first_members: Sequence[MemberInfo] = ()
    """The first members of a new cluster, identical on all of them. Empty if this member joins an existing cluster.
    Ignored unless the data directory is empty.
    """
    transport: Transport | None = None
    heartbeat_s: float = 0.1
    election_s: float = 1.0
    catch_up_entries: int = field(default=5000)
    """The number of log entries in memory for slow members. Slower ones receive a snapshot. The value is upstream's.
    """
    pre_vote: bool = True
    lease_checkpoint_s: float = 0.0
    """The interval for storing the remaining time of leases. With 0, a new leader restarts their time."""
    alone_from_now: bool = False
    """Continue without the other members, which are permanently lost (`force_new_cluster`)."""

    @property
    def request_timeout_s(self) -> float:
        return REQUEST_TIMEOUT_S + 2 * self.election_s


ALONE = Group(1, 1, (MemberInfo(1, "default"),))
"""A single member without a network."""
