"""The format of log entries.

    NORMAL          kind 1 | request 8 | payload     a record of `state_machine`; empty for a leader's first entry of a term
    CONF_CHANGE_V2  context: request 8 | etcd's message Member, which is empty unless a member is added

The proposer finds its waiting callback by the request number. It is unique among all members, or 0 without a callback.
"""

import struct

from k8sfromscratch.components.etcd.engine.group import MemberInfo
from k8sfromscratch.components.etcd.raft.types import ConfChangeV2
from k8sfromscratch.core.protocols.etcd.messages import messages as m

_RECORD = struct.Struct("<BQ")
_REQUEST = struct.Struct("<Q")

encode_head = _RECORD.pack
"""(kind, request) -> the bytes before a record's payload."""
read_head = _RECORD.unpack_from
HEAD_BYTES = _RECORD.size


def with_context(change: ConfChangeV2, request: int, member: MemberInfo | None) -> ConfChangeV2:
    context = _REQUEST.pack(request) + (encode_member(member) if member is not None else b"")
    return ConfChangeV2(change.changes, change.transition, context)


def read_context(change: ConfChangeV2) -> tuple[int, MemberInfo | None]:
    """Returns the request number and the added member. Raft's own change, which leaves a joint configuration, has
    neither.
    """
    if len(change.context) < _REQUEST.size:
        return 0, None
    raw = change.context[_REQUEST.size :]
    return _REQUEST.unpack_from(change.context)[0], decode_member(raw) if raw else None


def encode_member(info: MemberInfo) -> bytes:
    raw: bytes = m.Member(
        ID=info.id, name=info.name, peerURLs=info.peer_urls, clientURLs=info.client_urls, isLearner=info.is_learner
    ).SerializeToString()
    return raw


def decode_member(raw: bytes) -> MemberInfo:
    read = m.Member.FromString(raw)
    return MemberInfo(read.ID, read.name, tuple(read.peerURLs), tuple(read.clientURLs), read.isLearner)
