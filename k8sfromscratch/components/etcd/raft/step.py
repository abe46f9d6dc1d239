"""Message handling: `step` first compares the message's term (§5.1), then calls the handler of the member's role."""

from collections.abc import Callable
from dataclasses import replace

from k8sfromscratch.components.etcd.raft import election, raftpb, reads, replication
from k8sfromscratch.components.etcd.raft.progress import Progress
from k8sfromscratch.components.etcd.raft.state import Raft
from k8sfromscratch.components.etcd.raft.types import (
    CAMPAIGN_TRANSFER,
    NONE,
    ConfChangeV2,
    Entry,
    EntryType,
    Message,
    MessageType,
    ProposalDropped,
    ReadState,
    Role,
)

T = MessageType
_VOTES = (T.VOTE, T.PRE_VOTE)
_ELECTION = (*_VOTES, T.VOTE_RESP, T.PRE_VOTE_RESP)
_FROM_LEADER = (T.APP, T.HEARTBEAT, T.SNAP)


def step(r: Raft, m: Message) -> None:
    """Processes one message. Raises ProposalDropped if it is a proposal or a read that cannot start."""
    if m.type in _ELECTION:
        election.learn_commit(r, m)
    if m.term > r.term:
        if m.type in _VOTES and m.context != CAMPAIGN_TRANSFER and election.has_live_leader(r):
            return
        granted = m.type == T.PRE_VOTE_RESP and not m.reject
        if m.type != T.PRE_VOTE and not granted:  # pre-votes contain the next term without starting it
            r.become_follower(m.term, m.from_ if m.type in _FROM_LEADER else NONE)
    elif 0 < m.term < r.term:
        _handle_earlier_term(r, m)
        return
    if m.type == T.HUP:
        election.start_election(r)
    elif m.type in _VOTES:
        election.handle_vote_request(r, m)
    else:
        _STEP_BY_ROLE[r.role](r, m)


def _handle_earlier_term(r: Raft, m: Message) -> None:
    """Answers or ignores a message from an earlier term.

    A leader of an earlier term must learn the current term: members that refuse votes cannot inform it by an election.
    A pre-candidate must learn the term that it missed. All other messages are ignored.
    """
    if m.type in (T.APP, T.HEARTBEAT) and (r.config.check_quorum or r.config.pre_vote):
        r.send(Message(type=T.APP_RESP, to=m.from_))
    elif m.type == T.PRE_VOTE:
        election.reject_vote(r, m)


def _step_leader(r: Raft, m: Message) -> None:
    if m.type == T.PROP:
        propose(r, m.entries)
    elif m.type == T.READ_INDEX:
        reads.handle_request(r, m)
    elif m.from_ in r.progress and m.type in _LEADER_HANDLERS:
        _LEADER_HANDLERS[m.type](r, m, r.progress[m.from_])


def propose(r: Raft, entries: tuple[Entry, ...]) -> None:
    if r.id not in r.progress:
        raise ProposalDropped("this member was removed")
    if r.lead_transferee:
        raise ProposalDropped("a leadership transfer is in progress")
    for entry in entries:
        if entry.type != EntryType.NORMAL:
            _check_conf_change(r, raftpb.decode_conf_change(entry))
    first = r.log.last_index + 1
    replication.append_own(r, [(entry.type, entry.data) for entry in entries])
    for at, entry in enumerate(entries):
        if entry.type != EntryType.NORMAL:
            r.pending_conf_index = first + at
    replication.broadcast_append(r)


def _check_conf_change(r: Raft, change: ConfChangeV2) -> None:
    if r.pending_conf_index > r.log.applied:
        raise ProposalDropped("an earlier configuration change is not applied yet")
    if r.conf.is_joint and not change.leaves_joint:
        raise ProposalDropped("the configuration is joint: leave it first")
    if not r.conf.is_joint and change.leaves_joint:
        raise ProposalDropped("the configuration is not joint")


def _transfer_leadership(r: Raft, m: Message, progress: Progress) -> None:
    """Starts a leadership transfer (thesis §3.10).

    The leader accepts no more proposals, sends the missing entries, then asks the member to start an election at once.
    """
    if progress.learner or m.from_ in (r.id, r.lead_transferee):
        return
    r.lead_transferee, r.election_elapsed = m.from_, 0
    if progress.match == r.log.last_index:
        r.send(Message(type=T.TIMEOUT_NOW, to=m.from_))
    else:
        replication.send_append(r, m.from_)


_LEADER_HANDLERS: dict[MessageType, Callable[[Raft, Message, Progress], None]] = {
    T.APP_RESP: replication.handle_append_response,
    T.HEARTBEAT_RESP: replication.handle_heartbeat_response,
    T.SNAP_STATUS: replication.handle_snapshot_status,
    T.UNREACHABLE: lambda r, m, progress: replication.handle_unreachable(progress),
    T.TRANSFER_LEADER: _transfer_leadership,
}


def _step_candidate(r: Raft, m: Message) -> None:
    if m.type in _FROM_LEADER:
        r.become_follower(m.term, m.from_)
        _step_follower(r, m)
    elif m.type in (T.VOTE_RESP, T.PRE_VOTE_RESP):
        election.handle_vote_response(r, m)
    elif m.type in (T.PROP, T.READ_INDEX):
        raise ProposalDropped("there is no leader")


_FOLLOWER_HANDLERS = {
    T.APP: replication.handle_append,
    T.HEARTBEAT: replication.handle_heartbeat,
    T.SNAP: replication.handle_snapshot,
}


def _step_follower(r: Raft, m: Message) -> None:
    if m.type in _FROM_LEADER:
        r.election_elapsed, r.lead = 0, m.from_
        _FOLLOWER_HANDLERS[m.type](r, m)
    elif m.type in (T.PROP, T.READ_INDEX, T.TRANSFER_LEADER):
        if r.lead == NONE:
            raise ProposalDropped("there is no leader")
        r.send(replace(m, to=r.lead, from_=m.from_ or r.id, term=0))
    elif m.type == T.TIMEOUT_NOW:
        election.start_election(r, transfer=True)
    elif m.type == T.READ_INDEX_RESP:
        r.read_states.append(ReadState(m.index, m.context))


_STEP_BY_ROLE: dict[Role, Callable[[Raft, Message], None]] = {
    Role.FOLLOWER: _step_follower,
    Role.CANDIDATE: _step_candidate,
    Role.PRE_CANDIDATE: _step_candidate,
    Role.LEADER: _step_leader,
}
