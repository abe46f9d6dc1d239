"""ReadIndex: linearizable reads without a log entry (thesis §6.4, §6.4.1).

    client ─ read_index(context) ─► leader: stores its commit index and confirms with the next heartbeats
                                            that a majority still follows it
           ◄─ ReadState(index, context): the client may read as soon as `index` is applied

A leader that was replaced without knowing it gets no majority. Therefore no read misses a write that was acknowledged
before the read began. A leader knows what is committed only after it has committed an entry of its own term (§8), so
earlier requests wait.
"""

from k8sfromscratch.components.etcd.raft import heartbeats, quorum
from k8sfromscratch.components.etcd.raft.state import PendingRead, Raft
from k8sfromscratch.components.etcd.raft.types import Message, MessageType, ProposalDropped, ReadState


def handle_request(r: Raft, m: Message) -> None:
    """Leader: handles a read request. Raises ProposalDropped if too many reads are waiting."""
    if len(r.pending_reads) + len(r.early_reads) >= r.config.max_pending_reads:
        raise ProposalDropped("too many reads are waiting")
    if not r.has_committed_in_own_term:
        r.early_reads.append(m)
        return
    _begin_read(r, m)


def _begin_read(r: Raft, m: Message) -> None:
    if quorum.joint_vote_result(r.conf.voters, r.conf.outgoing, {r.id: True}) is True:
        _finish_read(r, m, r.log.committed)
        return
    r.pending_reads.append(PendingRead(r.log.committed, m, {r.id}))
    heartbeats.broadcast_heartbeat(r)


def release_early(r: Raft) -> None:
    waiting, r.early_reads = r.early_reads, []
    for m in waiting:
        _begin_read(r, m)


def acknowledge(r: Raft, member: int, context: bytes) -> None:
    """Records that a member answered the heartbeat with this context, and finishes the reads that a majority confirmed.

    The response proves that the member followed this leader after this read and all earlier reads began.
    """
    found = next((at for at, read in enumerate(r.pending_reads) if read.request.context == context), None)
    if found is None:
        return
    read = r.pending_reads[found]
    read.acks.add(member)
    if quorum.joint_vote_result(r.conf.voters, r.conf.outgoing, dict.fromkeys(read.acks, True)) is True:
        confirmed, r.pending_reads = r.pending_reads[: found + 1], r.pending_reads[found + 1 :]
        for each in confirmed:
            _finish_read(r, each.request, each.index)


def _finish_read(r: Raft, m: Message, index: int) -> None:
    if m.from_ in (0, r.id):
        r.read_states.append(ReadState(index, m.context))
    else:
        r.send(Message(type=MessageType.READ_INDEX_RESP, to=m.from_, index=index, context=m.context))
