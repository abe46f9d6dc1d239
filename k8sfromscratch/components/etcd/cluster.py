"""The Cluster service of etcd: lists, adds, removes, updates and promotes members.

    add       check the cluster's health ─► propose Raft's configuration change with the new member's URLs
              ─► all members apply it ─► respond
    promote   only the leader knows how far the learner is, so other members forward the request to it

With --strict-reconfig-check, a change is rejected if the cluster could lose its quorum by it. Members that never
started or are down count against the quorum. Rules and error messages are upstream's.
"""

import logging
from collections.abc import Sequence
from typing import Any

from k8sfromscratch.components.etcd import peer_messages as wire
from k8sfromscratch.components.etcd.bootstrap import member_messages
from k8sfromscratch.components.etcd.connection import Call, Unary
from k8sfromscratch.components.etcd.engine import group
from k8sfromscratch.components.etcd.engine.group import MemberInfo
from k8sfromscratch.components.etcd.initial import check_url, member_id
from k8sfromscratch.components.etcd.member import Member, reply_errors
from k8sfromscratch.components.etcd.peer_link import PeerRefused
from k8sfromscratch.components.etcd.peers import Peers
from k8sfromscratch.components.etcd.raft.types import ConfChangeSingle, ConfChangeType, ConfChangeV2
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.interface import Unavailable

log = logging.getLogger(__name__)

HEALTHY_ELECTIONS = 5
"""A member is healthy after a connection of this many election timeouts: 5 s with the defaults, which is upstream's
value.
"""
READY_SHARE = 0.9
"""A learner can be promoted when it has this share of the leader's log."""


class Unhealthy(Unavailable):
    def __init__(self) -> None:
        super().__init__("unhealthy cluster")


class ClusterServices:
    def __init__(
        self,
        member: Member,
        peers: Peers,
        *,
        token: str,
        strict: bool,
        learners_max: int,
        election_s: float,
        request_timeout_s: float,
    ) -> None:
        self._member, self._engine, self._peers = member, member.engine, peers
        self._token, self._strict, self._learners_max = token, strict, learners_max
        self._healthy_s, self._request_timeout_s = HEALTHY_ELECTIONS * election_s, request_timeout_s
        self.promoted = 0

    def unary(self) -> dict[str, Unary]:
        return {
            "/etcdserverpb.Cluster/MemberList": self.member_list,
            "/etcdserverpb.Cluster/MemberAdd": self.member_add,
            "/etcdserverpb.Cluster/MemberRemove": self.member_remove,
            "/etcdserverpb.Cluster/MemberUpdate": self.member_update,
            "/etcdserverpb.Cluster/MemberPromote": self.member_promote,
        }

    @reply_errors
    def member_list(self, data: bytes, call: Call) -> None:
        def answer() -> None:
            call.reply(
                m.MemberListResponse(
                    header=self._member.current_header(), members=self._member_messages()
                ).SerializeToString()
            )

        if m.MemberListRequest.FromString(data).linearizable:
            self._member.read(call, answer)
        else:
            answer()

    @reply_errors
    def member_add(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        request = m.MemberAddRequest.FromString(data)
        urls = _read_urls(request.peerURLs, call)
        if urls is None:
            return
        now_s = int(self._member.env.clock.now().timestamp())
        new = MemberInfo(member_id(urls, self._token, now_s), "", urls, (), request.isLearner)
        self._check_add(new)
        kind = ConfChangeType.ADD_LEARNER_NODE if new.is_learner else ConfChangeType.ADD_NODE

        async def work() -> None:
            await self._engine.change_members(ConfChangeV2((ConfChangeSingle(kind, new.id),)), new)
            log.info("added member %x at %s", new.id, ",".join(urls))
            (added,) = member_messages([new])
            call.reply(
                m.MemberAddResponse(
                    header=self._member.current_header(), member=added, members=self._member_messages()
                ).SerializeToString()
            )

        self._member.spawn(work(), call)

    @reply_errors
    def member_remove(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        gone = m.MemberRemoveRequest.FromString(data).ID
        self._check_remove(gone)

        async def work() -> None:
            await self._engine.change_members(ConfChangeV2((ConfChangeSingle(ConfChangeType.REMOVE_NODE, gone),)), None)
            log.info("removed member %x", gone)
            self._reply_members(call)

        self._member.spawn(work(), call)

    @reply_errors
    def member_update(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        request = m.MemberUpdateRequest.FromString(data)
        urls = _read_urls(request.peerURLs, call)
        if urls is None:
            return
        known = self._engine.members.get(request.ID)
        if known is None:
            raise group.MemberNotFound
        self._check_urls(urls, but=request.ID)

        async def work() -> None:
            await self._engine.update_member(
                MemberInfo(request.ID, known.name, urls, known.client_urls, known.is_learner)
            )
            self._reply_members(call)

        self._member.spawn(work(), call)

    @reply_errors
    def member_promote(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        member = m.MemberPromoteRequest.FromString(data).ID

        async def work() -> None:
            if self._engine.is_leader:
                await self.promote(member)
            else:
                leader = self._engine.leader
                if not leader:
                    raise group.NoLeader
                try:
                    await self._peers[leader].ask(
                        wire.PROMOTE, wire.pb.PromoteRequest(member=member).SerializeToString(), self._request_timeout_s
                    )
                except PeerRefused as error:
                    call.finish(error.code, str(error))
                    return
                await self._engine.read_barrier()  # so that the response contains the promoted member
            self._reply_members(call)

        self._member.spawn(work(), call)

    async def promote(self, member: int) -> None:
        """Promotes a learner. Only for the leader. Raises MembershipRefused, NotLeader, Unavailable."""
        if not self._engine.is_leader:
            raise group.NotLeader
        known = self._engine.members.get(member)
        if known is None:
            raise group.MemberNotFound
        if not known.is_learner:
            raise group.NotLearner
        status = self._engine.status()
        progress = status.members.get(member)
        if progress is None or progress.match < READY_SHARE * status.last_index:
            raise group.LearnerNotReady
        voters = [each for each in self._engine.members.values() if not each.is_learner]
        if self._strict and sum(bool(each.name) for each in voters) + 1 < _quorum(len(voters) + 1):
            raise group.LastVoter
        await self._engine.change_members(ConfChangeV2((ConfChangeSingle(ConfChangeType.ADD_NODE, member),)), None)
        self.promoted += 1
        log.info("promoted member %x", member)

    # Checks that protect the quorum

    def _check_add(self, new: MemberInfo) -> None:
        """Checks whether a member can be added without a risk for the quorum. Raises MembershipRefused, Unhealthy."""
        members = self._engine.members.values()
        self._check_urls(new.peer_urls)
        if new.id in self._engine.members:
            raise group.MemberExists
        if new.is_learner and sum(each.is_learner for each in members) >= self._learners_max:
            raise group.TooManyLearners
        if not self._strict:
            return
        voters = [each for each in members if not each.is_learner]
        started = sum(bool(each.name) for each in voters)
        # A single member may always get a second one. Otherwise no cluster could grow.
        if not new.is_learner and not (started == 1 and len(voters) == 1) and started < _quorum(len(voters) + 1):
            raise group.LastVoter
        # Upstream has accepted a new member while another one is down since its pull request 21641.
        if self._count_healthy(voters) < (_quorum(len(voters)) if new.is_learner else len(voters)):
            raise Unhealthy

    def _check_remove(self, gone: int) -> None:
        """Checks whether a member can be removed without a risk for the quorum. Raises MembershipRefused, Unhealthy."""
        known = self._engine.members.get(gone)
        if gone in self._engine.removed:
            raise group.MemberIsRemoved
        if known is None:
            raise group.MemberNotFound
        if not self._strict or known.is_learner:
            return
        voters = [each for each in self._engine.members.values() if not each.is_learner]
        left = [each for each in voters if each.id != gone]
        if not left or sum(bool(each.name) for each in left) < _quorum(len(left)):
            raise group.LastVoter
        if gone != self._member.id and self._peers.active_since(gone) is None:
            return  # the member is down, so the quorum does not shrink without it
        if self._count_healthy(voters) - 1 < _quorum(len(left)):
            raise Unhealthy

    def _check_urls(self, urls: Sequence[str], but: int = 0) -> None:
        for each in self._engine.members.values():
            if each.id != but and set(each.peer_urls) & set(urls):
                raise group.PeerUrlExists

    def _count_healthy(self, voters: Sequence[MemberInfo]) -> int:
        """Returns how many of the voters are healthy, including this member."""
        before = self._member.env.clock.monotonic() - self._healthy_s
        since = (self._peers.active_since(each.id) for each in voters if each.id != self._member.id)
        return sum(each.id == self._member.id for each in voters) + sum(
            each is not None and each <= before for each in since
        )

    def _member_messages(self) -> list[Any]:
        return member_messages(self._engine.members.values())

    def _reply_members(self, call: Call) -> None:
        call.reply(
            m.MembersResponse(header=self._member.current_header(), members=self._member_messages()).SerializeToString()
        )


def _quorum(members: int) -> int:
    return members // 2 + 1


def _read_urls(given: Sequence[str], call: Call) -> tuple[str, ...] | None:
    """Returns the sorted URLs. Returns None and fails the call if one is not valid or the list is empty."""
    try:
        urls = tuple(sorted({check_url(url) for url in given}))
    except ValueError:
        urls = ()
    if not urls:
        call.finish(grpc.INVALID_ARGUMENT, "etcdserver: given member URLs are invalid")
        return None
    return urls
