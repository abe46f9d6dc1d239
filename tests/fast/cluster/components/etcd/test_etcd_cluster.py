"""A cluster of three member processes: failures of one member, leadership changes, and loss of the quorum."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.programs.etcd_cluster import EtcdCluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Iterator[EtcdCluster]:
    needs("etcdctl")
    with EtcdCluster(tmp_path_factory.mktemp("cluster"), 3) as running:
        yield running


def test_a_leader_that_stops_hands_over_without_an_election_timeout(tmp_path: Path) -> None:
    """A new leader exists when the process has ended."""
    with EtcdCluster(tmp_path, 3) as cluster:
        leader = cluster.leader()
        others = [member for member in cluster.members if member is not leader]
        leader.stop()
        assert {member.status().leader for member in others} & {member.id for member in others}
