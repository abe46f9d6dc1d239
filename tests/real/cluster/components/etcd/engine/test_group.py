"""Three engines with real files and a simulated network: replication, failures, snapshots and membership changes."""

from pathlib import Path

import pytest

from k8sfromscratch.components.etcd.engine.group import RequestTimedOut
from k8sfromscratch.storage.interface import Unavailable
from tests.support.cluster.etcd.group import put_somehow, run
from tests.support.faults.engine_group import EngineGroup, put


def test_proposals_and_reads_time_out_without_a_majority(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("k8sfromscratch.components.etcd.engine.group.REQUEST_TIMEOUT_S", 0.1)

    async def scenario() -> None:
        async with EngineGroup(tmp_path, 3) as group:
            leader = await group.leader()
            group.network.cut = {1, 2, 3}
            with pytest.raises(RequestTimedOut):
                await put(leader, b"a", b"1")
            with pytest.raises(Unavailable):
                await leader.read_barrier()
            assert leader.leader == 0 and leader.proposals.count == 0
            group.network.cut = set()
            await put_somehow(group, b"b", b"1")

    run(scenario)
