"""The contract of the storage interface. It runs with the store in memory and on disk, and with our etcd.

The file of the same name in tests/real runs it with upstream's etcd.
"""

import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp, RangeOp
from k8sfromscratch.storage.interface import (
    Compacted,
)
from tests.support.cluster.storage.contract import (
    backend,
    opened,
    put,
    run,
    test_compaction,
    test_compares,
    test_comparison_of_an_empty_range_is_that_of_a_missing_key,
    test_delete_returns_the_previous_values,
    test_expired_lease_deletes_its_keys,
    test_negative_limit_and_revision_are_ignored,
    test_only_the_selected_branch_can_fail,
    test_progress_notification_follows_its_events,
    test_range_returns_values_with_their_revisions,
    test_ranges_limits_and_counts,
    test_read_of_an_old_revision_returns_old_values_and_the_latest_revision,
    test_revoking_a_lease_deletes_its_keys,
    test_transaction_cannot_put_a_key_twice_except_in_exclusive_branches,
    test_transaction_is_atomic_and_creates_one_revision,
    test_watch_from_an_old_revision_gets_all_events_once_and_in_order,
    test_watch_from_now_gets_new_events,
    test_watch_of_an_empty_range_is_rejected,
)

__all__ = [
    "backend",
    "run",
    "test_compaction",
    "test_compares",
    "test_comparison_of_an_empty_range_is_that_of_a_missing_key",
    "test_delete_returns_the_previous_values",
    "test_expired_lease_deletes_its_keys",
    "test_negative_limit_and_revision_are_ignored",
    "test_only_the_selected_branch_can_fail",
    "test_progress_notification_follows_its_events",
    "test_range_returns_values_with_their_revisions",
    "test_ranges_limits_and_counts",
    "test_read_of_an_old_revision_returns_old_values_and_the_latest_revision",
    "test_revoking_a_lease_deletes_its_keys",
    "test_transaction_cannot_put_a_key_twice_except_in_exclusive_branches",
    "test_transaction_is_atomic_and_creates_one_revision",
    "test_watch_from_an_old_revision_gets_all_events_once_and_in_order",
    "test_watch_from_now_gets_new_events",
    "test_watch_of_an_empty_range_is_rejected",
]


@pytest.mark.parametrize("backend", ["durable", "our etcd"])
def test_acknowledged_writes_survive_a_restart(backend: str, tmp_path: Path) -> None:
    async def write() -> int:
        async with opened(backend, tmp_path / "data") as storage:
            lease = await storage.lease_grant(100)
            for number in range(50):
                await put(storage, b"k%02d" % number, b"v%d" % number)
            await storage.txn([], [DeleteOp(b"k00"), PutOp(b"k01", b"new", lease=lease)])
            await storage.compact(20)
            return (await storage.range(RangeOp(b"k"))).revision

    async def read(revision: int) -> None:
        async with opened(backend, tmp_path / "data") as storage:
            result = await storage.range(RangeOp(b"k", b"l"))
            assert result.revision == revision and result.count == 49
            assert result.kvs[0].value == b"new" and result.kvs[0].version == 2 and result.kvs[0].lease
            assert await storage.lease_keep_alive(result.kvs[0].lease) == 100
            with pytest.raises(Compacted):
                await storage.range(RangeOp(b"k", revision=10))

    asyncio.run(read(asyncio.run(write())))
