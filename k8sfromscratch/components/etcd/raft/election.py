"""Leader election: pre-votes, votes, and the check that a leader still reaches a majority (§5.2, §5.4.1; thesis §6.2,
§9.6).

A pre-vote asks the other members for a vote in the next term without starting that term. A member that was cut off
therefore does not end the term of a working leader when it reconnects. With check-quorum, a member that hears from its
leader refuses votes (leader lease), and a leader that does not hear from a majority within an election timeout steps
down.

Vote requests and responses also contain the sender's committed index and its term (commit, commit_term). A member uses
the configuration that it has applied, and usually learns from a leader what is committed. If the leader fails after it
informed only some members, the group could be left without a possible leader:

    1 was leader and crashed. 1 and 3 have applied "leave the joint configuration: voters 2, learners 1 3".
    1 has one more entry in its log than 2.
    2 has the "leave" entry but does not know that it is committed, so it requests votes from 1, 2 and 3.
    1 and 3 reject the request because 2 has the shorter log. As learners they never start an election.
      The rejection contains "committed: 4, term 5". 2 has that entry, applies it, and is now the only voter.

This is safe: entries with the same index and term are identical in all logs (log matching), and a committed entry stays
committed, regardless of the sender and the term of the message.
"""

from dataclasses import replace

from k8sfromscratch.components.etcd.raft import heartbeats, quorum, replication
from k8sfromscratch.components.etcd.raft.state import Raft
from k8sfromscratch.components.etcd.raft.types import CAMPAIGN_TRANSFER, NONE, EntryType, Message, MessageType, Role

RESPONSE_OF = {MessageType.VOTE: MessageType.VOTE_RESP, MessageType.PRE_VOTE: MessageType.PRE_VOTE_RESP}


def start_election(r: Raft, *, transfer: bool = False) -> None:
    """Starts an election (upstream: MsgHup). Does nothing if this member is the leader, is not a voter, or has not yet
    applied a committed configuration change.
    """
    if r.role == Role.LEADER or not r.is_promotable:
        return
    if _has_unapplied_conf_change(r):
        return
    if r.config.pre_vote and not transfer:
        r.become_pre_candidate()
        r.restart_election_timer()
        _request_votes(r, MessageType.PRE_VOTE, r.term + 1, b"")
    else:
        _campaign(r, CAMPAIGN_TRANSFER if transfer else b"")


def _has_unapplied_conf_change(r: Raft) -> bool:
    return any(entry.type != EntryType.NORMAL for entry in r.log.slice(r.log.applied + 1, r.log.committed, 2**62))


def _campaign(r: Raft, context: bytes) -> None:
    r.become_candidate()
    _request_votes(r, MessageType.VOTE, r.term, context)


def _request_votes(r: Raft, kind: MessageType, term: int, context: bytes) -> None:
    for member in sorted(r.voters - {r.id}):
        ask = Message(
            type=kind, to=member, term=term, index=r.log.last_index, log_term=r.log.last_term, context=context
        )
        r.send(_with_commit(r, ask))
    _count_vote(r, r.id, True)


def _count_vote(r: Raft, member: int, granted: bool) -> None:
    r.votes.setdefault(member, granted)
    result = quorum.joint_vote_result(r.conf.voters, r.conf.outgoing, r.votes)
    if result is True:
        if r.role == Role.PRE_CANDIDATE:
            _campaign(r, b"")
        else:
            r.become_leader()
            replication.append_own(r, [(EntryType.NORMAL, b"")])
            replication.broadcast_append(r)
    elif result is False:
        r.become_follower(r.term, NONE)


def handle_vote_request(r: Raft, m: Message) -> None:
    """Grants at most one vote per term, and only to a candidate whose log is at least as up to date as this member's
    log (§5.2, §5.4.1). A granted pre-vote does not bind this member.
    """
    may = (
        r.vote == m.from_ or (r.vote == NONE and r.lead == NONE) or (m.type == MessageType.PRE_VOTE and m.term > r.term)
    )
    if may and r.log.is_up_to_date(m.index, m.log_term):
        r.send(_with_commit(r, Message(type=RESPONSE_OF[m.type], to=m.from_, term=m.term)))
        if m.type == MessageType.VOTE:
            r.election_elapsed, r.vote = 0, m.from_
    else:
        reject_vote(r, m)


def reject_vote(r: Raft, m: Message) -> None:
    r.send(_with_commit(r, Message(type=RESPONSE_OF[m.type], to=m.from_, term=r.term, reject=True)))


def handle_vote_response(r: Raft, m: Message) -> None:
    mine = MessageType.PRE_VOTE_RESP if r.role == Role.PRE_CANDIDATE else MessageType.VOTE_RESP
    if m.type == mine and r.conf.is_voter(m.from_):
        _count_vote(r, m.from_, not m.reject)


def _with_commit(r: Raft, m: Message) -> Message:
    return replace(m, commit=r.log.committed, commit_term=r.log.term(r.log.committed) or 0)


def learn_commit(r: Raft, m: Message) -> None:
    """Advances the commit index with the one in a vote request or response, unless this member leads.

    A candidate that finds a committed configuration change this way becomes a follower: its election used the old
    configuration.
    """
    if r.role == Role.LEADER or not m.commit_term or not r.log.matches(m.commit, m.commit_term):
        return
    r.log.commit_to(m.commit)
    if r.role in (Role.CANDIDATE, Role.PRE_CANDIDATE) and _has_unapplied_conf_change(r):
        r.become_follower(r.term, NONE)


def has_live_leader(r: Raft) -> bool:
    """Returns whether a leader has contacted this member within the shortest election timeout. If so, the member
    rejects other candidates.
    """
    return r.config.check_quorum and r.lead != NONE and r.election_elapsed < r.config.election_tick


def check_quorum(r: Raft) -> None:
    """Makes the leader a follower if a majority was silent for an election timeout (thesis §6.2). Its clients then
    connect to other members.
    """
    active = {member: progress.recent_active or member == r.id for member, progress in r.progress.items()}
    if quorum.joint_vote_result(r.conf.voters, r.conf.outgoing, active) is not True:
        r.become_follower(r.term, NONE)
        return
    for member, progress in r.progress.items():
        progress.recent_active = member == r.id


def tick(r: Raft) -> None:
    r.election_elapsed += 1
    if r.role != Role.LEADER:
        if r.is_promotable and r.election_elapsed >= r.election_timeout:
            r.election_elapsed = 0
            start_election(r)
        return
    r.heartbeat_elapsed += 1
    if r.election_elapsed >= r.config.election_tick:
        r.election_elapsed = 0
        if r.config.check_quorum:
            check_quorum(r)
        if r.role == Role.LEADER and not r.conf.is_voter(r.id):
            _transfer_to_best_voter(r)
        r.lead_transferee = NONE  # a handover that took that long has failed (thesis §3.10)
    if r.role == Role.LEADER and r.heartbeat_elapsed >= r.config.heartbeat_tick:
        r.heartbeat_elapsed = 0
        heartbeats.broadcast_heartbeat(r)


def _transfer_to_best_voter(r: Raft) -> None:
    """Asks the most up-to-date voter to start an election, because this leader is no longer a voter (§6).

    The leader continues until the other members know that the change is committed. If it stopped at once, members with
    the old configuration might need its vote, and it would reject them because its log is longer.
    """
    best = max(r.conf.voters, key=lambda member: (r.progress[member].match, -member))
    r.send(Message(type=MessageType.TIMEOUT_NOW, to=best))
