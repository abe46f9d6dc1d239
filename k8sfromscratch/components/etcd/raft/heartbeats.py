"""The leader's heartbeats (§5.2). They also carry the context of the newest waiting read (thesis §6.4)."""

from k8sfromscratch.components.etcd.raft.state import Raft
from k8sfromscratch.components.etcd.raft.types import Message, MessageType


def broadcast_heartbeat(r: Raft) -> None:
    """Sends a heartbeat to every other member. A response for the newest waiting read also confirms all earlier reads."""
    context = r.pending_reads[-1].request.context if r.pending_reads else b""
    for member in sorted(r.progress):
        if member != r.id:
            # A follower may lack committed entries: limit the commit index to the entries that it is known to have.
            commit = min(r.progress[member].match, r.log.committed)
            r.send(Message(type=MessageType.HEARTBEAT, to=member, commit=commit, context=context))
