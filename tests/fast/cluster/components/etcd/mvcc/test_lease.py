"""Expiry times and checkpoints of leases."""

import pytest

from k8sfromscratch.components.etcd.mvcc.errors import LeaseNotFound
from k8sfromscratch.components.etcd.mvcc.lease import Leases, LeaseTime


@pytest.fixture
def leases() -> Leases:
    leases = Leases()
    leases.grant(1, 600, now=0.0)
    leases.grant(2, 60, now=0.0)
    return leases


def test_checkpoints_contain_only_long_leases_that_were_not_just_renewed(leases: Leases) -> None:
    leases.grant(3, 600, now=99.5)
    assert leases.find_checkpoints(100.0, longer_than_s=300) == {1: 500}  # 2 is too short; 3 has all its time
    assert leases.find_checkpoints(700.0, longer_than_s=300) == {}  # both have expired


def test_new_leader_continues_with_the_checkpointed_time(leases: Leases) -> None:
    leases.checkpoint(1, 500)
    leases.promote(1000.0)
    assert (leases.get(1).expires_at, leases.get(2).expires_at) == (1500.0, 1060.0)
    leases.checkpoint(1, 0)
    leases.promote(1000.0)
    assert leases.get(1).expires_at == 1600.0


def test_checkpoint_of_a_revoked_lease_is_ignored(leases: Leases) -> None:
    leases.revoke(1)
    leases.checkpoint(1, 500)
    assert 1 not in leases
    with pytest.raises(LeaseNotFound):
        leases.get(1)


def test_restored_leases_keep_their_checkpoints(leases: Leases) -> None:
    leases.checkpoint(1, 500)
    assert leases.times() == {1: LeaseTime(600, 500), 2: LeaseTime(60, 0)}
    again = Leases()
    again.restore(leases.times(), now=5.0)
    assert again.times() == leases.times()
