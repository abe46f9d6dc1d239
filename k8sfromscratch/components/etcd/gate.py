"""Checks before every API call whether this member may answer it now.

A learner only answers serializable reads, Status and Snapshot. Clients must send other calls to a voter.

Calls with the metadata `hasleader` need a leader. They fail without one, and streams end after a while without one:
the member may be cut off from the others, so its clients should try another member.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from google.protobuf.message import DecodeError

from k8sfromscratch.components.etcd.connection import Call, OpenStream, Stream, Unary
from k8sfromscratch.components.etcd.member import Member
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.core.protocols.rpc.headers import Headers, header

LEADER_KEY = "hasleader"
NO_LEADER = "etcdserver: no leader"
NOT_FOR_LEARNER = "etcdserver: rpc not supported for learner"
LEADERLESS_ELECTIONS = 3
"""Streams that need a leader end after this many election timeouts without one. The value is upstream's."""

LEARNERS_UNARY: dict[str, Callable[[bytes], bool]] = {
    "/etcdserverpb.Maintenance/Status": lambda _: True,
    "/etcdserverpb.KV/Range": lambda data: bool(m.RangeRequest.FromString(data).serializable),
}
LEARNERS_STREAMS = frozenset({"/etcdserverpb.Maintenance/Snapshot"})


class Gate:
    def __init__(self, member: Member, election_s: float) -> None:
        self._member, self._engine = member, member.engine
        self._leaderless_s = LEADERLESS_ELECTIONS * election_s
        self._need_leader: set[_Guarded] = set()
        """Open streams that need a leader."""
        self._timer: asyncio.TimerHandle | None = None
        self._engine.on_lead_changed(self._lead_changed)

    def unary(self, methods: dict[str, Unary]) -> dict[str, Unary]:
        return {name: self._unary(name, method) for name, method in methods.items()}

    def streams(self, methods: dict[str, OpenStream]) -> dict[str, OpenStream]:
        return {name: self._stream(name, opener) for name, opener in methods.items()}

    def _unary(self, name: str, method: Unary) -> Unary:
        engine, member = self._engine, self._member
        allowed = LEARNERS_UNARY.get(name, lambda _: False)

        def guarded(data: bytes, call: Call) -> None:
            if not engine.leader and _needs_leader(call.metadata):
                call.finish(grpc.UNAVAILABLE, NO_LEADER)
            elif member.is_learner and not _is_allowed(allowed, data):
                call.finish(grpc.FAILED_PRECONDITION, NOT_FOR_LEARNER)
            else:
                method(data, call)

        return guarded

    def _stream(self, name: str, opener: OpenStream) -> OpenStream:
        def guarded(call: Call) -> Stream:
            if not self._engine.leader and _needs_leader(call.metadata):
                call.finish(grpc.UNAVAILABLE, NO_LEADER)
            elif self._member.is_learner and name not in LEARNERS_STREAMS:
                call.finish(grpc.FAILED_PRECONDITION, NOT_FOR_LEARNER)
            elif _needs_leader(call.metadata):
                return _Guarded(opener(call), call, self._need_leader)
            else:
                return opener(call)
            return _RejectedStream()

        return guarded

    def _lead_changed(self, leader: int) -> None:
        if leader and self._timer is not None:
            self._timer.cancel()
            self._timer = None
        elif not leader and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(self._leaderless_s, self._end_streams)

    def _end_streams(self) -> None:
        self._timer = None
        for stream in list(self._need_leader):
            stream.end()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()


class _RejectedStream:
    """Ignores all messages of a streaming call that the gate has rejected."""

    def message(self, data: bytes) -> None:
        return None

    def half_closed(self) -> None:
        return None

    def closed(self) -> None:
        return None


class _Guarded:
    """A stream that ends if there is no leader for a while."""

    def __init__(self, stream: Stream, call: Call, need_leader: "set[_Guarded]") -> None:
        self._stream, self._call, self._need_leader = stream, call, need_leader
        need_leader.add(self)

    def message(self, data: bytes) -> None:
        self._stream.message(data)

    def half_closed(self) -> None:
        self._stream.half_closed()

    def closed(self) -> None:
        self._need_leader.discard(self)
        self._stream.closed()

    def end(self) -> None:
        self.closed()
        self._call.finish(grpc.UNAVAILABLE, NO_LEADER)


def _needs_leader(metadata: Headers) -> bool:
    return header(metadata, LEADER_KEY) == "true"


def _is_allowed(allowed: Callable[[bytes], bool], data: bytes) -> Any:
    try:
        return allowed(data)
    except DecodeError:
        return True  # the method itself reports the error
