"""The Maintenance service of etcd: status, alarms, hashes, defragmentation, snapshots and leadership transfer.

With authentication, requests that read or change the whole database need the role root, as in upstream etcd. Status
and alarms are available to all users.
"""

import asyncio
import tempfile
from pathlib import Path
from typing import Any

from k8sfromscratch.components.etcd.connection import Call, OpenStream, Unary
from k8sfromscratch.components.etcd.engine.state_machine import ALARM_GET, Kind
from k8sfromscratch.components.etcd.member import VERSION, Member, fail, reply_errors
from k8sfromscratch.components.etcd.mvcc.auth_errors import AuthError
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.interface import StorageError

SNAPSHOT_CHUNK_BYTES = 32 * 1024
"""Upstream's value."""
UNSENT_MAX_BYTES = 4 * 1024 * 1024
"""How much data may wait for a slow reader of a snapshot."""
LOOK_EVERY_S = 0.005
"""How often to check whether such a client has read more."""
STALLED_S = 60.0
"""The snapshot fails if its client reads nothing for this time."""

ALARM_NAMES = {1: "NOSPACE", 2: "CORRUPT"}


class MaintenanceServices:
    def __init__(self, member: Member, folder: Path) -> None:
        """`folder` is for temporary files of snapshots."""
        self._member, self._engine, self._folder = member, member.engine, folder

    def unary(self) -> dict[str, Unary]:
        return {
            "/etcdserverpb.Maintenance/Status": self.status,
            "/etcdserverpb.Maintenance/Alarm": self.alarm,
            "/etcdserverpb.Maintenance/Hash": self.hash,
            "/etcdserverpb.Maintenance/HashKV": self.hash_kv,
            "/etcdserverpb.Maintenance/Defragment": self.defragment,
            "/etcdserverpb.Maintenance/MoveLeader": self.move_leader,
            "/etcdserverpb.Maintenance/Downgrade": self.downgrade,
        }

    def streams(self) -> dict[str, OpenStream]:
        return {"/etcdserverpb.Maintenance/Snapshot": lambda call: SnapshotStream(call, self._member, self._folder)}

    def status(self, data: bytes, call: Call) -> None:
        size, in_use = self._engine.database.size_bytes()
        errors = [f"memberID:{member} alarm:{ALARM_NAMES[alarm]} " for member, alarm in self._member.alarms.active()]
        if not self._engine.leader:
            errors.insert(0, "etcdserver: no leader")
        response = m.StatusResponse(
            header=self._member.current_header(),
            version=VERSION,
            dbSize=size,
            dbSizeInUse=in_use,
            leader=self._engine.leader,
            raftIndex=self._engine.committed,
            raftAppliedIndex=self._engine.applied,
            raftTerm=self._engine.term,
            errors=errors,
            isLearner=self._member.is_learner,
        )
        call.reply(response.SerializeToString())

    @reply_errors
    def alarm(self, data: bytes, call: Call) -> None:
        request = m.AlarmRequest.FromString(data)
        if request.action != ALARM_GET and request.alarm not in ALARM_NAMES:
            call.finish(grpc.INVALID_ARGUMENT, f"etcdserver: unknown alarm type {request.alarm}")
            return

        def response(changed: list[tuple[int, int]]) -> Any:
            alarms = [m.AlarmMember(memberID=member, alarm=alarm) for member, alarm in changed]
            return m.AlarmResponse(header=self._member.current_header(), alarms=alarms)

        if request.action == ALARM_GET:
            call.reply(response(self._member.alarms.active(request.alarm)).SerializeToString())
        else:
            self._member.propose(call, Kind.ALARM, data, request, self._member.make_reply(call, response))

    @reply_errors
    def hash(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)

        async def work() -> None:
            found = await self._engine.database.checksum(0)
            call.reply(m.HashResponse(header=self._member.current_header(), hash=found.crc32).SerializeToString())

        self._member.spawn(work(), call)

    @reply_errors
    def hash_kv(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        revision = m.HashKVRequest.FromString(data).revision

        async def work() -> None:
            call.reply((await self._member.hash_kv(revision)).SerializeToString())

        self._member.spawn(work(), call)

    @reply_errors
    def defragment(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)

        async def work() -> None:
            await self._engine.database.defragment()
            call.reply(m.DefragmentResponse(header=self._member.current_header()).SerializeToString())

        self._member.spawn(work(), call)

    @reply_errors
    def move_leader(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        target = m.MoveLeaderRequest.FromString(data).targetID

        async def work() -> None:
            await self._engine.transfer_leadership(target)
            call.reply(m.MoveLeaderResponse(header=self._member.current_header()).SerializeToString())

        self._member.spawn(work(), call)

    @reply_errors
    def downgrade(self, data: bytes, call: Call) -> None:
        self._member.require_admin(call)
        call.finish(
            grpc.UNIMPLEMENTED, "etcdserver: downgrades are not supported: this server has a single data format"
        )


class SnapshotStream:
    """A Snapshot call. The snapshot is copied to a file first, so that a slow client does not keep a database
    transaction open.
    """

    def __init__(self, call: Call, member: Member, folder: Path) -> None:
        self._call, self._member, self._folder = call, member, folder
        self._gone = False

    def message(self, data: bytes) -> None:
        try:
            self._member.require_admin(self._call)
        except AuthError as error:
            fail(self._call, error)
            return
        self._member.spawn(self._send(), self._call)

    def half_closed(self) -> None:
        return None

    def closed(self) -> None:
        self._gone = True

    async def _send(self) -> None:
        with tempfile.TemporaryFile(dir=self._folder) as file:
            await self._member.engine.database.snapshot(file)
            left = await asyncio.to_thread(file.seek, 0, 2)
            await asyncio.to_thread(file.seek, 0)
            while left and not self._gone:
                await self._wait_for_room()
                blob = await asyncio.to_thread(file.read, UNSENT_MAX_BYTES)
                for at in range(0, len(blob), SNAPSHOT_CHUNK_BYTES):
                    chunk = blob[at : at + SNAPSHOT_CHUNK_BYTES]
                    left -= len(chunk)
                    self._call.send(
                        m.SnapshotResponse(
                            header=self._member.current_header(), remaining_bytes=left, blob=chunk
                        ).SerializeToString()
                    )
        if not self._gone:
            self._call.finish()

    async def _wait_for_room(self) -> None:
        """Waits until the client has read most of the data that was sent."""
        loop = asyncio.get_running_loop()
        unsent, since = self._call.unsent_bytes, loop.time()
        while unsent > UNSENT_MAX_BYTES and not self._gone:
            await asyncio.sleep(LOOK_EVERY_S)
            now = self._call.unsent_bytes
            if now < unsent:
                unsent, since = now, loop.time()
            elif loop.time() - since > STALLED_S:
                raise StorageError("the client does not read the snapshot")
