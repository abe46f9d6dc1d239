"""Encodes and decodes Raft messages and configurations as protobuf (raftpb), for the network and the log.

Field names and numbers are those of etcd-io/raft's raft.proto. Only `commitTerm` is our own (see `election`).
`decode_*` raise `google.protobuf.message.DecodeError`, or ValueError for an unknown type.
"""

from typing import Any

from k8sfromscratch.components.etcd.raft.types import (
    ConfChangeSingle,
    ConfChangeTransition,
    ConfChangeType,
    ConfChangeV2,
    ConfState,
    Entry,
    EntryType,
    Message,
    MessageType,
    Snapshot,
)
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

pb = load_proto("raft")


def encode_conf_state(state: ConfState) -> bytes:
    raw: bytes = _conf_state(state).SerializeToString()
    return raw


def decode_conf_state(raw: bytes) -> ConfState:
    return _read_conf_state(pb.ConfState.FromString(raw))


def encode_message(message: Message) -> bytes:
    m = message
    out = pb.Message(
        type=m.type, to=m.to, term=m.term, logTerm=m.log_term, index=m.index, entries=[_entry(e) for e in m.entries],
        commit=m.commit, reject=m.reject, rejectHint=m.reject_hint, context=m.context, commitTerm=m.commit_term,
    )  # fmt: skip
    setattr(out, "from", m.from_)
    if m.snapshot is not None:
        out.snapshot.CopyFrom(_snapshot(m.snapshot))
    raw: bytes = out.SerializeToString()
    return raw


def decode_message(raw: bytes) -> Message:
    m = pb.Message.FromString(raw)
    return Message(
        type=MessageType(m.type), to=m.to, from_=getattr(m, "from"), term=m.term, log_term=m.logTerm, index=m.index,
        entries=tuple(_read_entry(e) for e in m.entries), commit=m.commit, reject=m.reject, reject_hint=m.rejectHint, context=m.context,
        commit_term=m.commitTerm, snapshot=_read_snapshot(m.snapshot) if m.snapshot.metadata.index else None,
    )  # fmt: skip


def encode_conf_change(change: ConfChangeV2) -> bytes:
    singles = [pb.ConfChangeSingle(type=each.type, node_id=each.node_id) for each in change.changes]
    raw: bytes = pb.ConfChangeV2(
        transition=change.transition, changes=singles, context=change.context
    ).SerializeToString()
    return raw


def decode_conf_change(entry: Entry) -> ConfChangeV2:
    """Decodes a configuration change. The older entry type CONF_CHANGE contains a single change."""
    if entry.type == EntryType.CONF_CHANGE:
        single = pb.ConfChange.FromString(entry.data)
        return ConfChangeV2((ConfChangeSingle(ConfChangeType(single.type), single.node_id),), context=single.context)
    read = pb.ConfChangeV2.FromString(entry.data)
    singles = tuple(ConfChangeSingle(ConfChangeType(each.type), each.node_id) for each in read.changes)
    return ConfChangeV2(singles, ConfChangeTransition(read.transition), read.context)


def _entry(entry: Entry) -> Any:
    return pb.Entry(Type=entry.type, Term=entry.term, Index=entry.index, Data=entry.data)


def _read_entry(read: Any) -> Entry:
    return Entry(read.Term, read.Index, read.Data, EntryType(read.Type))


def _conf_state(state: ConfState) -> Any:
    return pb.ConfState(
        voters=state.voters,
        learners=state.learners,
        voters_outgoing=state.voters_outgoing,
        learners_next=state.learners_next,
        auto_leave=state.auto_leave,
    )


def _read_conf_state(read: Any) -> ConfState:
    return ConfState(
        tuple(read.voters),
        tuple(read.learners),
        tuple(read.voters_outgoing),
        tuple(read.learners_next),
        read.auto_leave,
    )


def _snapshot(snapshot: Snapshot) -> Any:
    metadata = pb.SnapshotMetadata(
        conf_state=_conf_state(snapshot.conf_state), index=snapshot.index, term=snapshot.term
    )
    return pb.Snapshot(data=snapshot.data, metadata=metadata)


def _read_snapshot(read: Any) -> Snapshot:
    return Snapshot(read.metadata.index, read.metadata.term, _read_conf_state(read.metadata.conf_state), read.data)
