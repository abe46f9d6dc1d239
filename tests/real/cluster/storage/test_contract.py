"""The contract of the storage interface, with upstream's etcd."""

from collections.abc import Callable

import pytest

from tests.support.cluster.storage.contract import (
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


@pytest.fixture
def backend(needs: Callable[..., None]) -> str:
    needs("etcd")
    return "upstream etcd"
