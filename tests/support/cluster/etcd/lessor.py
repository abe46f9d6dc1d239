"""Helpers that several tests share. Subject: etcd, lessor."""

import pytest

from k8sfromscratch.components.etcd.engine import lessor
from k8sfromscratch.components.etcd.engine.engine import Engine
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.mvcc.lease import LeaseTime
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.faults.engine_group import EngineGroup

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
