"""Data corruption checks: members compute a hash of their data at the same revision and compare the results.

    --experimental-initial-corrupt-check   a member whose data differs from the others does not start
    --experimental-corrupt-check-time      the leader compares regularly and raises the alarm CORRUPT for a member that
                                           differs; the cluster then rejects requests until an administrator acts

Members keep applying and compacting during a check, each at its own time. Each result therefore contains the compacted
revision, and only hashes with the same one are compared.
"""

import asyncio
import logging

from google.protobuf.message import DecodeError

from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.components.etcd import peer_messages as wire
from k8sfromscratch.components.etcd.engine.state_machine import ALARM_ACTIVATE, ALARM_CORRUPT, Kind
from k8sfromscratch.components.etcd.member import Member
from k8sfromscratch.components.etcd.mvcc.errors import MvccError
from k8sfromscratch.components.etcd.peer_link import PeerRefused
from k8sfromscratch.components.etcd.peers import Peers
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.storage.interface import Unavailable

log = logging.getLogger(__name__)

ASK_S = 30.0
"""How long to wait for a member's hash, which requires reading its whole database."""


async def find_differing_members(member: Member, peers: Peers) -> list[int]:
    """Returns the members whose data differs from this member's. Skips members that do not respond. Raises
    Unavailable.
    """
    own = await member.checksum(0)
    revision = own.revision
    found = []
    for peer in peers.all():
        try:
            raw = await peer.ask(wire.HASH_KV, m.HashKVRequest(revision=revision).SerializeToString(), ASK_S)
            theirs = m.HashKVResponse.FromString(raw)
        except (PeerRefused, Unavailable, DecodeError) as error:
            log.info("cannot compare the data of member %x at revision %d: %s", peer.id, revision, error)
            continue
        if theirs.compact_revision == own.compact_revision and theirs.hash != own.crc32:
            log.error(
                "the data of member %x differs at revision %d: its hash is %d, this member's is %d",
                peer.id,
                revision,
                theirs.hash,
                own.crc32,
            )
            found.append(peer.id)
    return found


async def check_at_start(member: Member, peers: Peers) -> None:
    """Compares the data before this member serves clients. Raises StartError if it differs."""
    if wrong := await find_differing_members(member, peers):
        raise StartError(
            f"found data inconsistency with peers: {', '.join(f'{each:x}' for each in wrong)}; restore this member, or"
            " remove and add it again"
        )


async def check_periodically(member: Member, peers: Peers, every_s: float) -> None:
    """Compares the data regularly while this member leads, until it is canceled."""
    while True:
        await asyncio.sleep(every_s)
        if not member.engine.is_leader:
            continue
        try:
            await member.engine.read_barrier()
            for wrong in await find_differing_members(member, peers):
                raised = m.AlarmRequest(action=ALARM_ACTIVATE, memberID=wrong, alarm=ALARM_CORRUPT)
                await member.engine.propose_and_wait(Kind.ALARM, raised.SerializeToString(), raised)
        except (MvccError, Unavailable) as error:
            log.warning("cannot compare the members' data: %s", error)
