"""Checkpoints of leases: a new leader continues with the remaining time, also after a restart."""

import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.components.etcd.engine import lessor
from k8sfromscratch.components.etcd.engine.engine import Engine
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.mvcc.lease import LeaseTime
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.faults.engine_group import EngineGroup, eventually

TTL_S, LEFT_S = 3600, 100


@pytest.fixture(autouse=True)
def _often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lessor, "EXPIRE_EVERY_S", 0.01)


async def granted(engine: Engine) -> None:
    """Grants lease 7, most of whose time has passed."""
    lease = await engine.propose_and_wait(
        Kind.GRANT, m.LeaseGrantRequest(ID=7, TTL=TTL_S).SerializeToString(), (7, TTL_S)
    )
    lease.expires_at -= TTL_S - LEFT_S


def marks(group: EngineGroup) -> list[int]:
    found = (engine.store.leases.times().get(7, LeaseTime(TTL_S)) for engine in group.engines.values())
    return [life.remaining_s for life in found]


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
