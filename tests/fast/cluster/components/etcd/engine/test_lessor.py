"""Checkpoints of leases: a new leader continues with the remaining time, also after a restart."""

import asyncio
from pathlib import Path

import pytest

from tests.support.cluster.etcd.lessor import LEFT_S, TTL_S, _often, granted, marks
from tests.support.faults.engine_group import EngineGroup, eventually

__all__ = ["_often"]


def marked(group: EngineGroup) -> bool | None:
    return all(LEFT_S - 10 < mark <= LEFT_S for mark in marks(group)) or None


def test_new_leader_continues_with_the_checkpoint_until_a_renewal(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with EngineGroup(tmp_path, 3, lease_checkpoint_s=0.01) as group:
            old = await group.leader()
            await granted(old)
            await eventually(lambda: marked(group))
            await group.stop(old.node.id)
            new = await group.leader()
            lease = new.store.leases.get(7)
            now = asyncio.get_running_loop().time()
            assert LEFT_S - 20 < lease.expires_at - now <= LEFT_S
            new.lessor._checkpoint_every_s = 2 * TTL_S  # otherwise the renewed lease gets a checkpoint again
            assert (await new.lessor.renew(7)).expires_at > now + TTL_S - 10
            assert lease.remaining_s == 0  # before the renewal returns
            await eventually(lambda: marks(group) == [0, 0] or None)

    asyncio.run(scenario())


def test_renewal_deletes_a_checkpoint_that_is_not_applied_yet(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario() -> None:
        async with EngineGroup(tmp_path, 3, lease_checkpoint_s=3000) as group:
            leader = await group.leader()
            await granted(leader)
            await group.same_applied()
            leader.lessor.mark({7: LEFT_S})
            assert marks(group) == [0, 0, 0]
            await leader.lessor.renew(7)
            await group.same_applied()
            assert marks(group) == [0, 0, 0]

    asyncio.run(scenario())


def test_checkpoint_survives_a_restart(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with EngineGroup(tmp_path, 1, lease_checkpoint_s=0.01) as group:
            await granted(await group.leader())
            await eventually(lambda: marked(group))
            await group.stop(1)
            again = await group.start(1)
            lease = again.store.leases.get(7)
            assert LEFT_S - 20 < lease.expires_at - asyncio.get_running_loop().time() <= LEFT_S and lease.remaining_s

    asyncio.run(scenario())
