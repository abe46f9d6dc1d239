"""Simulates users who change the masters at random, machines that fail, and deployments that are killed.

The model of etcd is independent of the planner's own predictions, and has none of etcd's checks. It accepts every step,
so only the planner protects the quorum.
"""

import pytest

from k8sfromscratch.provisioning.model.decisions import membership
from tests.support.provisioner.members.membership_simulation import OF_ETCD, simulate


def test_no_step_creates_a_second_cluster_or_loses_the_quorum() -> None:
    counts = simulate()
    assert min(counts[name] for name in ("refused", "converged", *(action.name for action in OF_ETCD))) >= 1, counts


@pytest.mark.parametrize(
    ("condition", "result", "damage"),
    [
        ("may_remove", True, "lost the quorum"),
        ("may_restart", True, "lost the quorum"),
        ("may_promote", True, "lost the quorum"),
        ("explain_lost_address", "", "lost the quorum"),
        ("list_unread_masters", [], "a second cluster"),
    ],
)
def test_each_safety_condition_is_necessary(
    monkeypatch: pytest.MonkeyPatch, condition: str, result: object, damage: str
) -> None:
    monkeypatch.setattr(membership, condition, lambda *_: result)
    with pytest.raises(AssertionError, match=damage):
        simulate()
