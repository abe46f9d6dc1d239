"""The protocol between the members of a cluster: gRPC methods, metadata, and the validation of received messages.

    /kfs.etcd.Peer/Messages     an endless stream of Raft messages (`raftpb`) in order
    /kfs.etcd.Peer/Snapshot     Raft's MsgSnap, the data in parts, and its checksum; the response confirms it
    /kfs.etcd.Peer/Probe        an empty request that checks the identity and measures the round trip time
    /kfs.etcd.Peer/Members      the cluster's members, for a member that wants to join
    /kfs.etcd.Peer/LeaseKeepAlive, LeaseTimeToLive    requests about leases for the leader
    /kfs.etcd.Peer/Promote      promotion of a learner by the leader
    /kfs.etcd.Peer/HashKV       a hash of the data, to detect corruption

Upstream's protocol between members (rafthttp) is not supported, so all members of a cluster must run this
implementation. The metadata keys are upstream's.

    invariant: no message that `read_message` returns can by itself violate an assertion in `raft`
"""

from collections.abc import Iterable
from dataclasses import dataclass

from google.protobuf.message import DecodeError

from k8sfromscratch.components.etcd.raft import raftpb
from k8sfromscratch.components.etcd.raft.types import Entry, EntryType, Message, MessageType
from k8sfromscratch.core.protocols.rpc.headers import Headers, header
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

PREFIX = "/kfs.etcd.Peer/"
MESSAGES, SNAPSHOT, PROBE, MEMBERS = PREFIX + "Messages", PREFIX + "Snapshot", PREFIX + "Probe", PREFIX + "Members"
KEEP_ALIVE, TIME_TO_LIVE, PROMOTE, HASH_KV = (
    PREFIX + "LeaseKeepAlive",
    PREFIX + "LeaseTimeToLive",
    PREFIX + "Promote",
    PREFIX + "HashKV",
)

CLUSTER_KEY, FROM_KEY, TO_KEY, URLS_KEY = "x-etcd-cluster-id", "x-server-from", "x-raft-to", "x-peerurls"

CLUSTER_MISMATCH, MEMBER_MISMATCH = "request cluster ID mismatch", "request member ID mismatch"
REMOVED = "the member has been permanently removed from the cluster"

LOCAL = frozenset(
    (MessageType.HUP, MessageType.BEAT, MessageType.UNREACHABLE, MessageType.SNAP_STATUS, MessageType.CHECK_QUORUM)
)
"""Message types that a member only sends to itself. They are rejected from other members."""
FORWARDED = frozenset((MessageType.PROP, MessageType.READ_INDEX, MessageType.TRANSFER_LEADER))
"""Message types without a term. They are forwarded to the leader."""

pb = load_proto("etcd_peers")


class PeerError(Exception):
    """A received message is not valid. The connection is closed."""


@dataclass(frozen=True, slots=True)
class Caller:
    """The cluster, sender and receiver that a request names."""

    cluster: int
    from_: int
    to: int


def metadata(caller: Caller, urls: Iterable[str]) -> list[tuple[str, str]]:
    return [
        (CLUSTER_KEY, f"{caller.cluster:x}"),
        (FROM_KEY, f"{caller.from_:x}"),
        (TO_KEY, f"{caller.to:x}"),
        (URLS_KEY, ",".join(urls)),
    ]


def read_caller(headers: Headers) -> Caller:
    """Reads the sender from a request's metadata. Raises PeerError."""
    try:
        return Caller(*(int(header(headers, key), 16) for key in (CLUSTER_KEY, FROM_KEY, TO_KEY)))
    except ValueError as error:
        raise PeerError(f"the request does not identify its sender: {error}") from error


def read_message(raw: bytes, own: int) -> Message:
    """Decodes and checks a Raft message for the member `own`. Raises PeerError."""
    try:
        message = raftpb.decode_message(raw)
    except (DecodeError, ValueError) as error:
        raise PeerError(f"cannot decode the message: {error}") from error
    if message.type in LOCAL:
        raise PeerError(f"messages of type {message.type.name} are not allowed between members")
    if message.to != own or not message.from_ or message.from_ == own:
        raise PeerError(f"the message is from {message.from_:x} to {message.to:x}, but this member is {own:x}")
    if not message.term and message.type not in FORWARDED:
        raise PeerError(f"the message of type {message.type.name} has no term")
    if (message.type == MessageType.SNAP) != (message.snapshot is not None):
        raise PeerError(
            f"the message of type {message.type.name} has {'no' if message.snapshot is None else 'a'} snapshot"
        )
    if message.type == MessageType.APP:
        _check_entries(message)
    elif message.type == MessageType.PROP:
        _check_proposals(message)
    elif message.entries:
        raise PeerError(f"the message of type {message.type.name} must not have entries")
    return message


def _check_entries(message: Message) -> None:
    """Checks that indexes increase by one and that terms never decrease (§5.3)."""
    index, term = message.index, message.log_term
    for entry in message.entries:
        index += 1
        if entry.index != index or not term <= entry.term <= message.term:
            raise PeerError(
                f"the entries are not in order: expected index {index}, got {entry.index} of term {entry.term}"
            )
        term = entry.term
        _check_change(entry)


def _check_proposals(message: Message) -> None:
    if not message.entries:
        raise PeerError("the proposal has no entries")
    for entry in message.entries:
        _check_change(entry)


def _check_change(entry: Entry) -> None:
    if entry.type != EntryType.NORMAL:
        try:
            raftpb.decode_conf_change(entry)
        except (DecodeError, ValueError) as error:
            raise PeerError(f"cannot decode the configuration change: {error}") from error
