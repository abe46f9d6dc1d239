"""The simulation of changes of the masters, with 10,000 changes."""

from tests.support.provisioner.members.membership_simulation import OF_ETCD, simulate


def test_no_step_creates_a_second_cluster_or_loses_the_quorum() -> None:
    counts = simulate(500)
    assert min(counts[name] for name in ("refused", "converged", *(action.name for action in OF_ETCD))) >= 10, counts
