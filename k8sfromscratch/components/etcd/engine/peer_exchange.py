"""The storage engine's side of the transport: takes messages and snapshots of other members, and provides snapshots.

`replica` sends this member's messages.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import BinaryIO

from k8sfromscratch.components.etcd.engine.database import Database
from k8sfromscratch.components.etcd.engine.group import MemberRemoved
from k8sfromscratch.components.etcd.engine.lifecycle import Lifecycle
from k8sfromscratch.components.etcd.engine.pipeline import Pipeline
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.types import Message, Snapshot


class PeerExchange:
    """Passes on what other members send, and provides snapshots for them. Implements `group.PeerEngine`."""

    def __init__(
        self, node: RawNode, pipeline: Pipeline, database: Database, lifecycle: Lifecycle, incoming: Path
    ) -> None:
        self._node, self._pipeline, self._database, self._lifecycle = node, pipeline, database, lifecycle
        self.incoming = incoming
        self._sending = 0

    @property
    def is_sending(self) -> bool:
        """Whether a snapshot is being sent."""
        return self._sending > 0

    def step(self, message: Message) -> None:
        self._pipeline.step(message)

    def report_unreachable(self, member: int) -> None:
        self._node.report_unreachable(member)

    def report_removed(self) -> None:
        self._lifecycle.fail(MemberRemoved())

    # Snapshots

    def create_snapshot(self) -> Snapshot | None:
        """Returns the position of the database file for a member that needs a snapshot, or None if the file is empty.

        Raft sends it with a MsgSnap, and the transport then calls `report_snapshot`.
        """
        filed = self._database.filed
        if not filed.term:
            return None
        self._sending += 1
        return Snapshot(filed.index, filed.term, filed.conf_state)

    def report_snapshot(self, member: int, *, ok: bool) -> None:
        self._sending = max(self._sending - 1, 0)
        self._node.report_snapshot(member, ok=ok)
        self._pipeline.replica.wake()

    @asynccontextmanager
    async def snapshot_for_peer(self, message: Message) -> AsyncIterator[tuple[Message, BinaryIO]]:
        async with self._database.copy(self.incoming.with_name("outgoing")) as (meta, file):
            yield replace(message, snapshot=Snapshot(meta.index, meta.term, meta.conf_state)), file

    async def receive_snapshot(self, message: Message, file: Path) -> None:
        await self._pipeline.snapshot_receiver.receive(message, file)
