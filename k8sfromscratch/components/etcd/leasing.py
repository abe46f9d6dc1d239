"""The Lease service of etcd. Grants and revocations are log entries; only the leader knows when a lease expires.

    keep-alive, time to live ─► this member leads: it answers
                             └► another member leads: forward the request; without a leader, retry until the timeout

Keep-alives continue during a change of the leader, because the new leader restarts the time of all leases.

A leader that was paused or cut off may have been replaced without knowing it. The new leader would not honor its
renewals. Before it answers, a majority must therefore confirm that it still leads. One confirmation serves all
waiting requests.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from typing import Any

from google.protobuf.message import DecodeError

from k8sfromscratch.components.etcd import peer_messages as wire
from k8sfromscratch.components.etcd.connection import Call, OpenStream, Unary
from k8sfromscratch.components.etcd.engine.group import LeaderChanged, NoLeader, NotLeader, RequestTimedOut
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.member import Member, fail, reply_errors
from k8sfromscratch.components.etcd.mvcc import errors
from k8sfromscratch.components.etcd.peer_link import PeerRefused
from k8sfromscratch.components.etcd.peers import Peers
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.interface import Unavailable

LEASE_TTL_MAX_S = 9_000_000_000
LOOK_AGAIN_S = 0.02
"""How long to wait before the next attempt to reach the leader."""
WAITING_MAX = 10_000
"""The number of unanswered keep-alives per stream after which the stream ends."""


class Leasing:
    def __init__(self, member: Member, peers: Peers, *, election_s: float, request_timeout_s: float) -> None:
        self._member, self._engine, self._env, self._peers = member, member.engine, member.env, peers
        self._request_timeout_s = request_timeout_s
        # A shorter lease could expire before a new leader is elected. The minimum is upstream's.
        self._ttl_min_s = max(1, int(-(-3 * election_s // 2)))

    def unary(self) -> dict[str, Unary]:
        return {
            "/etcdserverpb.Lease/LeaseGrant": self.grant,
            "/etcdserverpb.Lease/LeaseRevoke": self.revoke,
            "/etcdserverpb.Lease/LeaseTimeToLive": self.time_to_live,
            "/etcdserverpb.Lease/LeaseLeases": self.leases,
        }

    def streams(self) -> dict[str, OpenStream]:
        return {"/etcdserverpb.Lease/LeaseKeepAlive": lambda call: KeepAlives(call, self)}

    @reply_errors
    def grant(self, data: bytes, call: Call) -> None:
        request = m.LeaseGrantRequest.FromString(data)
        if request.TTL > LEASE_TTL_MAX_S:
            call.finish(grpc.OUT_OF_RANGE, "etcdserver: too large lease TTL")
            return
        if not self._member.has_room(data, call):
            return
        # Choose the ID before writing the log entry, so that a replay of the log creates the same lease.
        granted = m.LeaseGrantRequest(
            ID=request.ID or self._env.rng.getrandbits(62) + 1, TTL=max(request.TTL, self._ttl_min_s)
        )

        def response(lease: Any) -> Any:
            return m.LeaseGrantResponse(header=self._member.current_header(), ID=lease.id, TTL=lease.ttl_s)

        self._member.propose(
            call,
            Kind.GRANT,
            granted.SerializeToString(),
            (granted.ID, granted.TTL),
            self._member.make_reply(call, response),
        )

    @reply_errors
    def revoke(self, data: bytes, call: Call) -> None:
        answered = self._member.make_reply(call, lambda _: m.LeaseRevokeResponse(header=self._member.current_header()))
        self._member.propose(call, Kind.REVOKE, data, m.LeaseRevokeRequest.FromString(data).ID, answered)

    def leases(self, data: bytes, call: Call) -> None:
        leases = [m.LeaseStatus(ID=lease.id) for lease in self._engine.store.leases.all()]
        call.reply(m.LeaseLeasesResponse(header=self._member.current_header(), leases=leases).SerializeToString())

    # Requests that only the leader can answer

    @reply_errors
    def time_to_live(self, data: bytes, call: Call) -> None:
        request = m.LeaseTimeToLiveRequest.FromString(data)
        if self._member.auth.enabled and request.keys:
            self._engine.machine.check_lease_read(self._member.identify_caller(call), request.ID)

        async def work() -> None:
            await self._engine.read_barrier()
            if self._engine.is_leader:
                response = self.time_to_live_here(request)
            else:
                response = m.LeaseTimeToLiveResponse.FromString(await self._ask_leader(wire.TIME_TO_LIVE, data))
                response.header.CopyFrom(self._member.current_header())
            call.reply(response.SerializeToString())

        self._member.spawn(work(), call)

    def time_to_live_here(self, request: Any) -> Any:
        """Answers TimeToLive on the leader. Raises NotLeader."""
        if not self._engine.is_leader:
            raise NotLeader
        response = m.LeaseTimeToLiveResponse(header=self._member.current_header(), ID=request.ID, TTL=-1)
        if request.ID in self._engine.store.leases:
            lease = self._engine.store.leases.get(request.ID)
            response.TTL = max(int(lease.expires_at - self._env.clock.monotonic()), 0)
            response.grantedTTL = lease.ttl_s
            if request.keys:
                response.keys.extend(sorted(lease.keys))
        return response

    @property
    def member(self) -> Member:
        return self._member

    async def renew_here(self, leases: Sequence[int]) -> list[Any]:
        """Renews leases on the leader, after a majority confirmed it. Raises NotLeader, Unavailable."""
        if not self._engine.is_leader:
            raise NotLeader
        await self._engine.read_barrier()
        if not self._engine.is_leader:
            raise NotLeader
        return [await self._renew_one(lease) for lease in leases]

    async def _renew_one(self, lease: int) -> Any:
        """Renews one lease. The response has TTL 0 if the lease does not exist."""
        try:
            ttl_s = (await self._engine.lessor.renew(lease)).ttl_s
        except errors.LeaseNotFound:
            ttl_s = 0
        return m.LeaseKeepAliveResponse(header=self._member.current_header(), ID=lease, TTL=ttl_s)

    async def renew(self, leases: Sequence[int]) -> list[Any]:
        """Renews leases on the current leader, which may be another member. Raises Unavailable."""
        if self._engine.is_leader:
            try:
                return await self.renew_here(leases)
            except (NotLeader, LeaderChanged):
                pass  # ask the new leader
        answers = []
        for lease in leases:
            response = m.LeaseKeepAliveResponse.FromString(
                await self._ask_leader(wire.KEEP_ALIVE, m.LeaseKeepAliveRequest(ID=lease).SerializeToString())
            )
            response.header.CopyFrom(self._member.current_header())
            answers.append(response)
        return answers

    async def _ask_leader(self, method: str, data: bytes) -> bytes:
        """Returns the leader's response. The leader may also become this member. Raises Unavailable if no leader
        responds within the request timeout.
        """
        clock = self._env.clock
        end_s = clock.monotonic() + self._request_timeout_s
        while (left_s := end_s - clock.monotonic()) > 0:
            leader = self._engine.leader
            try:
                if leader == self._member.id and self._engine.is_leader:
                    return await self._here(method, data)
                if leader and leader != self._member.id:
                    return await self._peers[leader].ask(method, data, min(left_s, self._request_timeout_s / 2))
            except (NotLeader, PeerRefused, Unavailable):
                pass  # that member no longer leads or cannot be reached
            await asyncio.sleep(LOOK_AGAIN_S)
        raise RequestTimedOut if self._engine.leader else NoLeader

    async def _here(self, method: str, data: bytes) -> bytes:
        if method == wire.KEEP_ALIVE:
            (response,) = await self.renew_here([m.LeaseKeepAliveRequest.FromString(data).ID])
        else:
            response = self.time_to_live_here(m.LeaseTimeToLiveRequest.FromString(data))
        return bytes(response.SerializeToString())


class KeepAlives:
    """A LeaseKeepAlive call. Answers its requests in order."""

    def __init__(self, call: Call, leasing: Leasing) -> None:
        self._call, self._leasing = call, leasing
        self._waiting: deque[int] = deque()
        self._task: asyncio.Task[None] | None = None
        self._ending = False

    def message(self, data: bytes) -> None:
        try:
            lease = m.LeaseKeepAliveRequest.FromString(data).ID
        except DecodeError as error:
            fail(self._call, error)
            return
        if len(self._waiting) >= WAITING_MAX:
            self.closed()
            self._call.finish(grpc.RESOURCE_EXHAUSTED, "etcdserver: too many requests")
            return
        self._waiting.append(lease)
        if self._task is None:
            self._task = self._leasing.member.spawn(self._forward(), self._call)

    async def _forward(self) -> None:
        while self._waiting:
            for answer in await self._leasing.renew(list(self._waiting)):
                self._call.send(answer.SerializeToString())
                self._waiting.popleft()
        self._task = None
        if self._ending:
            self._call.finish()

    def half_closed(self) -> None:
        self._ending = True
        if self._task is None:
            self._call.finish()

    def closed(self) -> None:
        if self._task is not None:
            self._task.cancel()
