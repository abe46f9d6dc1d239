"""Receives a leader's snapshot: checks the database file, adapts it to this member, and replaces the current state.

    file received in `incoming` ─► check it and read its state in a thread ─► Raft accepts or rejects the snapshot
                                ─► rename it over the database file ─► restart the log after it

After a crash before the rename, the old state is intact. After a crash behind it, the log does not match the file and
is discarded (`wal.Found.void`).
"""

import asyncio
import os
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import lmdb

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity, LmdbBackend, Meta
from k8sfromscratch.components.etcd.engine.data_directory import load
from k8sfromscratch.components.etcd.engine.state_machine import StateMachine
from k8sfromscratch.components.etcd.raft.types import Message, Snapshot
from k8sfromscratch.storage.interface import StorageError


@dataclass(frozen=True, slots=True)
class ReceivedSnapshot:
    file: Path
    machine: StateMachine
    meta: Meta


class ReceiverHost(Protocol):
    def check_serving(self) -> None:
        """Raises an error if this member no longer serves."""
        ...

    def step(self, message: Message) -> None:
        """Passes a message to Raft."""
        ...

    def is_installing(self, snapshot: Snapshot) -> bool:
        """Returns whether Raft has accepted the snapshot and it is not installed yet."""
        ...

    @property
    def is_busy(self) -> bool:
        """Whether something is being written or installed."""
        ...


class SnapshotReceiver:
    """Receives and installs snapshots, one at a time."""

    def __init__(self, folder: Path, mine: Identity, quota_bytes: int, clock: Clock, host: ReceiverHost) -> None:
        """`folder` is the directory of received files."""
        self._folder, self._mine, self._quota_bytes, self._clock, self._host = folder, mine, quota_bytes, clock, host
        self._received: ReceivedSnapshot | None = None
        self.look_again = asyncio.Event()
        """The host sets it after each step."""
        self._one = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    async def receive(self, message: Message, file: Path) -> None:
        """Implements `group.PeerEngine.receive_snapshot`. Continues if the caller is canceled, because a snapshot that
        Raft has accepted must be installed.
        """
        task = asyncio.get_running_loop().create_task(self._receive(message, file), name="receive a snapshot")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        await asyncio.shield(task)

    def of(self, snapshot: Snapshot) -> ReceivedSnapshot:
        """Returns the received files of the snapshot that Raft wants to install."""
        received = self._received
        assert received is not None and received.meta.index == snapshot.index, (
            "Raft accepted a snapshot that was not received"
        )
        return received

    async def settle(self) -> None:
        """Waits until no snapshot is being received."""
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _receive(self, message: Message, file: Path) -> None:
        assert message.snapshot is not None
        folder = self._folder / "snapshot"
        async with self._one:
            try:
                self._host.check_serving()
                now = self._clock.monotonic()
                self._received = await asyncio.to_thread(
                    prepare, file, folder, message.snapshot, self._mine, self._quota_bytes, now
                )
                self._host.step(message)
                while self._host.is_installing(message.snapshot):
                    if not self._host.is_busy:
                        self._host.check_serving()
                    self.look_again.clear()
                    await self.look_again.wait()
            finally:
                self._received = None
                file.unlink(missing_ok=True)
                await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)


def prepare(
    received: Path, folder: Path, snapshot: Snapshot, mine: Identity, quota_bytes: int, now: float
) -> ReceivedSnapshot:
    """Checks a received file and reads its state. Blocks, so call it in a thread.

    Creates `folder`, which the caller removes. Raises StorageError if the file does not match the message.
    """
    folder.mkdir(mode=0o700)
    try:
        received.rename(folder / "data.mdb")
        backend = LmdbBackend(folder, quota_bytes)
        try:
            sender = backend.identity()
            if sender is None or sender.cluster_id != mine.cluster_id:
                raise StorageError("the snapshot belongs to another cluster")
            backend.identify(mine)
            machine, meta = load(backend, now)
        finally:
            backend.close()
    except lmdb.Error as error:
        raise StorageError(f"the snapshot is not a valid database: {error}") from error
    if (meta.index, meta.term, meta.conf_state) != (snapshot.index, snapshot.term, snapshot.conf_state):
        raise StorageError(
            f"the snapshot contains entry {meta.index} of term {meta.term}, but its message announced entry"
            f" {snapshot.index} of term {snapshot.term}"
        )
    descriptor = os.open(folder / "data.mdb", os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
    return ReceivedSnapshot(folder / "data.mdb", machine, meta)
