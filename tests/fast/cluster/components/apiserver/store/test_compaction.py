"""The apiserver keeps etcd's history for the configured time, also if it restarts often."""

import asyncio

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store import compaction
from k8sfromscratch.components.apiserver.store.compaction import Mark, select_revision
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp
from k8sfromscratch.storage.interface import Compacted
from tests.support.effort import choose
from tests.support.faults.virtual import run_virtual

HOUR_S = 3600.0


async def write_hourly(storage: LocalStorage, hours: int) -> list[int]:
    """Writes a key ten times an hour. Returns the revisions."""
    revisions = []
    for number in range(10 * hours):
        revisions.append((await storage.txn([], [PutOp(b"k", str(number).encode())])).revision)
        await asyncio.sleep(HOUR_S / 10)
    return revisions


async def count_readable(storage: LocalStorage, revisions: list[int]) -> int:
    count = 0
    for revision in revisions:
        try:
            await storage.range(RangeOp(b"k", revision=revision))
            count += 1
        except Compacted:
            continue
    return count


@pytest.mark.parametrize(("interval_s", "kept_hours"), [(300.0, 0.1), (HOUR_S, 1.0), (24 * HOUR_S, 24.0)])
@pytest.mark.parametrize("servers", choose([3], search=[1, 3]))
def test_history_is_kept_for_the_interval(interval_s: float, kept_hours: float, servers: int) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        tasks = [asyncio.create_task(compaction.run(storage, env.clock, interval_s)) for _ in range(servers)]
        revisions = await write_hourly(storage, 60)
        kept = await count_readable(storage, revisions) / 10
        assert kept_hours <= kept <= kept_hours * (1 + 1 / compaction.ROUNDS) + 0.3
        for task in tasks:
            task.cancel()

    run_virtual(main)


def test_restarts_do_not_prolong_the_history() -> None:
    async def main(env: Env) -> None:
        storage, revisions = LocalStorage.memory(env), []
        for _ in range(60):
            task = asyncio.create_task(compaction.run(storage, env.clock, 24 * HOUR_S))
            revisions += await write_hourly(storage, 1)
            task.cancel()
        assert await count_readable(storage, revisions) <= 10 * 27

    run_virtual(main)


def test_the_last_revision_that_is_old_enough_is_selected() -> None:
    marks = [Mark(100, 7), Mark(200, 9), Mark(300, 12)]
    assert [select_revision(marks, oldest_s) for oldest_s in (99, 100, 250, 999)] == [0, 7, 9, 12]
