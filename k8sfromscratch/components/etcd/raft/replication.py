"""Log replication: appends from the leader, responses from followers, and the commit index (§5.3, §5.4.2, §7).

    leader                                        follower
    MsgApp(index, log_term, entries, commit) ──►  has (index, log_term): appends the entries
                                             ◄──    MsgAppResp(index of the last new entry), after the disk write
                                                  does not have it:
                                             ◄──    MsgAppResp(reject, reject_hint, log_term): next index to probe
    MsgSnap                                  ──►  replaces its state, if the needed entries are compacted

The leader's own entries count toward a majority only after its caller has stored them (`handle_persisted`).
"""

from collections.abc import Sequence

from k8sfromscratch.components.etcd.raft import quorum, reads
from k8sfromscratch.components.etcd.raft.confchange import Configuration
from k8sfromscratch.components.etcd.raft.progress import Progress, ProgressState
from k8sfromscratch.components.etcd.raft.state import Raft
from k8sfromscratch.components.etcd.raft.types import (
    Entry,
    EntryType,
    Message,
    MessageType,
    ProposalDropped,
    Role,
    Snapshot,
)


def append_own(r: Raft, payloads: Sequence[tuple[EntryType, bytes]]) -> None:
    """Appends payloads to the leader's log. Raises ProposalDropped if too many bytes are uncommitted.

    Empty entries are always accepted. A payload of any size is accepted if no other bytes are uncommitted.
    """
    size = sum(len(data) for _, data in payloads)
    if size and r.uncommitted_bytes and r.uncommitted_bytes + size > r.config.max_uncommitted_size:
        raise ProposalDropped("too many bytes are uncommitted")
    r.uncommitted_bytes += size
    last = r.log.last_index
    r.log.append([Entry(r.term, last + at, data, kind) for at, (kind, data) in enumerate(payloads, 1)])


def handle_persisted(r: Raft) -> None:
    """Leader: counts its own entries toward a majority, after the caller has stored the log up to `stable`."""
    if r.role == Role.LEADER and r.id in r.progress and r.progress[r.id].maybe_update(r.log.stable) and maybe_commit(r):
        broadcast_append(r)


def maybe_commit(r: Raft) -> bool:
    index = quorum.joint_committed(r.conf.voters, r.conf.outgoing, lambda member: r.progress[member].match)
    if not r.log.maybe_commit(index, r.term):
        return False
    reads.release_early(r)
    return True


def broadcast_append(r: Raft) -> None:
    for member in sorted(r.progress):
        if member != r.id:
            send_append(r, member)


def send_append(r: Raft, to: int, *, even_empty: bool = True) -> bool:
    """Sends the next entries to a member, or a snapshot if they are compacted. Returns whether it sent something."""
    progress = r.progress[to]
    if progress.is_paused:
        return False
    previous = progress.next - 1
    log_term = r.log.term(previous)
    if log_term is None:
        return _send_snapshot(r, to, progress)
    entries = r.log.slice(progress.next, r.log.last_index, r.config.max_size_per_message)
    if not entries and not even_empty:
        return False
    r.send(
        Message(
            type=MessageType.APP,
            to=to,
            index=previous,
            log_term=log_term,
            entries=tuple(entries),
            commit=r.log.committed,
        )
    )
    progress.sent(previous + len(entries), sum(entry.size for entry in entries))
    return True


def _send_snapshot(r: Raft, to: int, progress: Progress) -> bool:
    snapshot = r.snapshot_source() if progress.recent_active else None
    if snapshot is None:
        return False
    r.send(Message(type=MessageType.SNAP, to=to, snapshot=snapshot))
    progress.become_snapshot(snapshot.index)
    return True


# Leader: handling responses


def handle_append_response(r: Raft, m: Message, progress: Progress) -> None:
    progress.recent_active = True
    if m.reject:
        hint = r.log.find_conflict_by_term(m.reject_hint, m.log_term) if m.log_term else m.reject_hint
        if progress.maybe_decrease(m.index, hint):
            if progress.state == ProgressState.REPLICATE:
                progress.become_probe()
            send_append(r, m.from_)
        return
    was_paused = progress.is_paused
    news = progress.maybe_update(m.index)
    if not news and not (progress.state == ProgressState.PROBE and progress.match == m.index):
        return
    match progress.state:
        case ProgressState.PROBE:
            progress.become_replicate()
        case ProgressState.SNAPSHOT:
            if progress.match + 1 > r.log.offset:
                progress.become_probe()
                progress.become_replicate()
        case ProgressState.REPLICATE:
            progress.free_to(m.index)
    if maybe_commit(r):
        broadcast_append(r)
    elif was_paused:
        send_append(r, m.from_)
    while m.from_ in r.progress and send_append(r, m.from_, even_empty=False):
        if r.progress[m.from_].state != ProgressState.REPLICATE:
            break
    if m.from_ == r.lead_transferee and progress.match == r.log.last_index:
        r.send(Message(type=MessageType.TIMEOUT_NOW, to=m.from_))


def handle_heartbeat_response(r: Raft, m: Message, progress: Progress) -> None:
    progress.recent_active = True
    progress.probe_sent = False
    if progress.state == ProgressState.REPLICATE and progress.is_window_full:
        progress.free_first()
    if progress.match < r.log.last_index or progress.state == ProgressState.PROBE:
        send_append(r, m.from_)
    if m.context:
        reads.acknowledge(r, m.from_, m.context)


def handle_snapshot_status(r: Raft, m: Message, progress: Progress) -> None:
    """Handles the caller's report about a snapshot: delivered, or failed (`reject`)."""
    if progress.state != ProgressState.SNAPSHOT:
        return
    if m.reject:
        progress.pending_snapshot = 0
    progress.become_probe()
    progress.probe_sent = True  # wait for the response to the snapshot or to the next heartbeat


def handle_unreachable(progress: Progress) -> None:
    """Handles the caller's report that messages were lost: goes back to one message per round trip."""
    if progress.state == ProgressState.REPLICATE:
        progress.become_probe()


# Follower: handling requests


def handle_append(r: Raft, m: Message) -> None:
    if m.index < r.log.committed:
        r.send(Message(type=MessageType.APP_RESP, to=m.from_, index=r.log.committed))
        return
    last = r.log.maybe_append(m.index, m.log_term, m.commit, m.entries)
    if last is not None:
        r.send(Message(type=MessageType.APP_RESP, to=m.from_, index=last))
        return
    hint = r.log.find_conflict_by_term(m.index, m.log_term)
    term = r.log.term(hint) or 0
    r.send(Message(type=MessageType.APP_RESP, to=m.from_, index=m.index, reject=True, reject_hint=hint, log_term=term))


def handle_heartbeat(r: Raft, m: Message) -> None:
    r.log.commit_to(m.commit)
    r.send(Message(type=MessageType.HEARTBEAT_RESP, to=m.from_, context=m.context))


def handle_snapshot(r: Raft, m: Message) -> None:
    assert m.snapshot is not None, "a snapshot message without a snapshot"
    restored = _restore(r, m.snapshot)
    r.send(Message(type=MessageType.APP_RESP, to=m.from_, index=r.log.last_index if restored else r.log.committed))


def _restore(r: Raft, snapshot: Snapshot) -> bool:
    """Replaces the log by the snapshot. Returns False, and keeps the log, if the log already contains the snapshot's
    last entry (§7).
    """
    if snapshot.index <= r.log.committed:
        return False
    if r.log.matches(snapshot.index, snapshot.term):
        r.log.commit_to(snapshot.index)
        return False
    r.log.restore(snapshot)
    r.conf = Configuration.from_state(snapshot.conf_state)
    r.sync_progress()
    return True
