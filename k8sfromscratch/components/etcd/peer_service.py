"""The server of the peer port: receives Raft messages, snapshots and requests from other members.

call ─► is the sender an accepted member of this cluster? ─► Raft message ─► engine.step
                    │ no: reject it and log the reason    ─► snapshot ─► file ─► checksum ─► engine
                    ▼                                     ─► request ─► response

The engine is the replicated store of this member (`engine.engine`). Invalid input never ends the process. It closes
the connection that it came from.
"""

import asyncio
import hashlib
import logging
import os
import tempfile
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

from google.protobuf.message import DecodeError

from k8sfromscratch.components.etcd import peer_messages as wire
from k8sfromscratch.components.etcd.bootstrap import member_messages
from k8sfromscratch.components.etcd.connection import Call, OpenStream, Unary
from k8sfromscratch.components.etcd.leasing import Leasing
from k8sfromscratch.components.etcd.member import Member, fail
from k8sfromscratch.components.etcd.mvcc.errors import MvccError
from k8sfromscratch.components.etcd.peers import Peers
from k8sfromscratch.components.etcd.raft.types import Message, MessageType, ProposalDropped
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.core.protocols.rpc.headers import header
from k8sfromscratch.storage.interface import StorageError

log = logging.getLogger(__name__)

MESSAGE_MAX_BYTES = 128 * 1024 * 1024
"""Limit of one Raft message: entries of together half a MiB, or a single entry of any size that clients may send."""
RECEIVING_MAX = 2
"""The number of snapshots that are received at the same time. A leader sends only one."""
UNWRITTEN_MAX_BYTES = 64 * 1024 * 1024
"""The transfer fails if this much of a snapshot waits for the disk."""


class PeerService:
    def __init__(
        self,
        member: Member,
        peers: Peers,
        leasing: Leasing,
        promote: Callable[[int], Coroutine[Any, Any, None]],
        allowed_cn: str = "",
    ) -> None:
        """`promote` promotes a learner if this member leads."""
        self._member, self._engine, self._peers, self._leasing, self._promote = (
            member,
            member.engine,
            peers,
            leasing,
            promote,
        )
        self._allowed_cn = allowed_cn
        self._logged: set[tuple[int, str]] = set()
        self.receiving = 0
        self.received_bytes: dict[int, int] = {}
        """The size of the received Raft messages by sender."""

    def unary(self) -> dict[str, Unary]:
        return {
            wire.PROBE: self._guarded(lambda data, call: call.reply(b"")),
            wire.MEMBERS: self._members,
            wire.KEEP_ALIVE: self._guarded(self._keep_alive),
            wire.TIME_TO_LIVE: self._guarded(self._time_to_live),
            wire.PROMOTE: self._guarded(self._promoted),
            wire.HASH_KV: self._guarded(self._hash_kv),
        }

    def streams(self) -> dict[str, OpenStream]:
        return {wire.MESSAGES: lambda call: _Messages(call, self), wire.SNAPSHOT: lambda call: _Snapshot(call, self)}

    # Checks of the sender

    def accept_sender(self, call: Call) -> wire.Caller | None:
        """Returns the sender of a request. If it is not accepted, it ends the call and returns None."""
        try:
            caller = wire.read_caller(call.metadata)
        except wire.PeerError as error:
            call.finish(grpc.INVALID_ARGUMENT, f"this port is for etcd members: {error}")
            return None
        refused = self._find_refusal(caller, call)
        if refused:
            if (caller.from_, refused) not in self._logged and len(self._logged) < 1000:
                self._logged.add((caller.from_, refused))
                log.warning(
                    "%s: rejected a request from member %x to member %x of cluster %x; this is member %x of cluster %x",
                    refused, caller.from_, caller.to, caller.cluster, self._member.id, self._member.cluster_id,
                )  # fmt: skip
            call.finish(grpc.FAILED_PRECONDITION, refused)
            return None
        self._peers.record_contact(caller.from_, header(call.metadata, wire.URLS_KEY).split(","))
        return caller

    def _find_refusal(self, caller: wire.Caller, call: Call) -> str:
        if self._allowed_cn and call.common_name != self._allowed_cn:
            return f"client certificate authentication failed: the common name {call.common_name!r} is not allowed"
        if caller.cluster != self._member.cluster_id:
            return wire.CLUSTER_MISMATCH
        if caller.from_ in self._peers.removed:
            return wire.REMOVED
        if caller.to != self._member.id:
            return wire.MEMBER_MISMATCH
        if caller.from_ == self._member.id:
            return "member ID conflict: the sender has the ID of this member"
        return ""

    def _guarded(self, method: Unary) -> Unary:
        def guarded(data: bytes, call: Call) -> None:
            if self.accept_sender(call) is None:
                return
            try:
                method(data, call)
            except (MvccError, StorageError, DecodeError) as error:
                fail(call, error)

        return guarded

    # Raft messages

    def step(self, raw: bytes, caller: wire.Caller) -> None:
        """Decodes a Raft message and passes it to the storage engine. Raises PeerError."""
        message = wire.read_message(raw, self._member.id)
        if message.type == MessageType.SNAP:
            raise wire.PeerError("a snapshot must be sent in a separate call")
        self.received_bytes[caller.from_] = self.received_bytes.get(caller.from_, 0) + len(raw)
        try:
            self._engine.peers.step(message)
        except ProposalDropped as error:
            log.debug("dropped a forwarded request: %s", error)
        except AssertionError as error:
            raise wire.PeerError(f"the message contradicts this member's log: {error}") from error

    # Requests

    def _members(self, data: bytes, call: Call) -> None:
        """Lists the members. A member that wants to join does not know the cluster ID yet, so only its certificate is
        checked.
        """
        if self._allowed_cn and call.common_name != self._allowed_cn:
            call.finish(grpc.PERMISSION_DENIED, "the common name is not allowed")
            return
        members = [each.SerializeToString() for each in member_messages(self._engine.members.values())]
        call.reply(wire.pb.Members(cluster_id=self._member.cluster_id, members=members).SerializeToString())

    def _keep_alive(self, data: bytes, call: Call) -> None:
        lease = m.LeaseKeepAliveRequest.FromString(data).ID

        async def work() -> None:
            (answer,) = await self._leasing.renew_here([lease])
            call.reply(answer.SerializeToString())

        self._member.spawn(work(), call)

    def _time_to_live(self, data: bytes, call: Call) -> None:
        call.reply(self._leasing.time_to_live_here(m.LeaseTimeToLiveRequest.FromString(data)).SerializeToString())

    def _promoted(self, data: bytes, call: Call) -> None:
        member = wire.pb.PromoteRequest.FromString(data).member

        async def work() -> None:
            await self._promote(member)
            call.reply(b"")

        self._member.spawn(work(), call)

    def _hash_kv(self, data: bytes, call: Call) -> None:
        revision = m.HashKVRequest.FromString(data).revision

        async def work() -> None:
            call.reply((await self._member.hash_kv(revision)).SerializeToString())

        self._member.spawn(work(), call)

    # Snapshots

    @property
    def member(self) -> Member:
        return self._member

    async def receive_snapshot(self, message: Message, file: Path) -> None:
        await self._engine.peers.receive_snapshot(message, file)


class _Messages:
    """The stream of Raft messages from one member."""

    def __init__(self, call: Call, service: PeerService) -> None:
        self._call, self._service = call, service
        self._caller = service.accept_sender(call)

    def message(self, data: bytes) -> None:
        if self._caller is None:
            return
        try:
            self._service.step(data, self._caller)
        except wire.PeerError as error:
            log.error(
                "closing the connection of member %x because of a message that is not valid: %s",
                self._caller.from_,
                error,
            )
            self._caller = None
            self._call.finish(grpc.INVALID_ARGUMENT, str(error))

    def half_closed(self) -> None:
        self._call.finish()

    def closed(self) -> None:
        self._caller = None


class _Snapshot:
    """Receives a snapshot of the store from another member, which replaces this member's data.

    A task writes the data to a temporary file. It rejects the snapshot if its size or SHA-256 hash differs from those
    that the sender adds at the end.
    """

    def __init__(self, call: Call, service: PeerService) -> None:
        self._call, self._service = call, service
        self._parts: asyncio.Queue[Any] = asyncio.Queue()
        self._unwritten = 0
        self._task: asyncio.Task[None] | None = None
        self._caller = service.accept_sender(call)
        if self._caller is not None and service.receiving >= RECEIVING_MAX:
            self._caller = None
            call.finish(grpc.RESOURCE_EXHAUSTED, "this member is already receiving other snapshots")
        if self._caller is not None:
            service.receiving += 1
            self._task = service.member.spawn(self._receive(self._caller), call)
            self._task.add_done_callback(self._done)

    def message(self, data: bytes) -> None:
        if self._task is None:
            return
        try:
            part = wire.pb.SnapshotPart.FromString(data)
        except DecodeError as error:
            self._end(f"cannot decode a part of the snapshot: {error}")
            return
        self._unwritten += len(data)
        if self._unwritten > UNWRITTEN_MAX_BYTES:
            self._end("this member's disk is too slow for the snapshot")
            return
        self._parts.put_nowait(part)

    def half_closed(self) -> None:
        if self._task is not None:
            self._parts.put_nowait(None)

    def closed(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def _end(self, reason: str) -> None:
        log.error("rejected a snapshot: %s", reason)
        self.closed()
        self._task = None
        self._call.finish(grpc.INVALID_ARGUMENT, reason)

    def _done(self, _: object) -> None:
        self._service.receiving -= 1

    async def _receive(self, caller: wire.Caller) -> None:
        folder = self._service.member.engine.peers.incoming
        handle, name = tempfile.mkstemp(dir=folder, prefix=f"{caller.from_:x}-")
        path = Path(name)
        try:
            with os.fdopen(handle, "wb") as file:
                message = await self._write(file)
            log.info(
                "received a snapshot at index %d from member %x",
                message.snapshot.index if message.snapshot else 0,
                caller.from_,
            )
            await self._service.receive_snapshot(message, path)
            self._call.reply(b"")
        except wire.PeerError as error:
            log.error("rejected a snapshot from member %x: %s", caller.from_, error)
            self._call.finish(grpc.INVALID_ARGUMENT, str(error))
        finally:
            path.unlink(missing_ok=True)

    async def _write(self, file: Any) -> Message:
        """Writes all parts to the file and returns the snapshot's message. Raises PeerError."""
        first = await self._next_part()
        if first.WhichOneof("part") != "message":
            raise wire.PeerError("the snapshot must begin with its message")
        message = wire.read_message(first.message, self._service.member.id)
        if message.type != MessageType.SNAP:
            raise wire.PeerError(f"the snapshot begins with a message of type {message.type.name}")
        checksum, size = hashlib.sha256(), 0
        while True:
            part = await self._next_part()
            match part.WhichOneof("part"):
                case "blob":
                    await asyncio.to_thread(file.write, part.blob)
                    checksum.update(part.blob)
                    size += len(part.blob)
                case "end":
                    if (part.end.size_bytes, part.end.sha256) != (size, checksum.digest()):
                        raise wire.PeerError("the checksum of the snapshot differs")
                    return message
                case _:
                    raise wire.PeerError("a part of the snapshot has an unknown type")

    async def _next_part(self) -> Any:
        """Returns the next part. Raises PeerError if the sender finished without an end marker."""
        part = await self._parts.get()
        if part is None:
            raise wire.PeerError("the snapshot is incomplete")
        self._unwritten -= part.ByteSize()
        return part
