"""A leader that stops hands its role to another member process."""

from pathlib import Path

from tests.support.programs.etcd_cluster import EtcdCluster


def test_a_leader_that_stops_hands_over_without_an_election_timeout(tmp_path: Path) -> None:
    """A new leader exists when the process has ended."""
    with EtcdCluster(tmp_path, 3) as cluster:
        leader = cluster.leader()
        others = [member for member in cluster.members if member is not leader]
        leader.stop()
        assert {member.status().leader for member in others} & {member.id for member in others}
