"""Checkpoints of leases: a new leader continues with the remaining time, also after a restart."""

import asyncio
from pathlib import Path

from tests.support.cluster.etcd import lessor
from tests.support.cluster.etcd.lessor import TTL_S, granted, marks
from tests.support.faults.engine_group import EngineGroup, put

_often = lessor._often


def test_without_checkpoints_a_new_leader_restarts_the_time(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with EngineGroup(tmp_path, 3) as group:
            old = await group.leader()
            await granted(old)
            await put(old, b"a", b"1")
            await group.same_applied()
            await group.stop(old.node.id)
            new = await group.leader()
            assert new.store.leases.get(7).expires_at > asyncio.get_running_loop().time() + TTL_S - 10
            assert marks(group) == [0, 0]

    asyncio.run(scenario())
