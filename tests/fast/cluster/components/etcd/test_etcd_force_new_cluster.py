"""--force-new-cluster needs existing data."""

from pathlib import Path

from tests.support.programs.etcd_cluster import EtcdCluster


def test_force_new_cluster_needs_existing_data(tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path, 3)
    one, *_ = cluster.members
    cluster.begin(one, "new", "--force-new-cluster")
    assert one.process is not None and one.process.wait(100) == 1
    one.kill()
    assert (
        one.errors().splitlines()[-1]
        == f"etcd: --force-new-cluster needs the data of an existing member, and {one.data_dir} has none"
    )
    assert not one.data_dir.exists()
