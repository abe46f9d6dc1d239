"""Snapshots of nspawn machines. `test_docker` does the same with Docker."""

from pathlib import Path

from tests.support.provisioner.clusters import prepared
from tests.support.provisioner.clusters.fixtures import Clusters


def test_a_stateful_sets_data_is_restored_three_times(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.lab(workers=1)
    cluster.apply()
    prepared.prepare_and_save(cluster)
    prepared.restore_in_place(cluster)
    prepared.restore_after_destroy(cluster)
    file = prepared.export_and_remove(cluster, tmp_path)
    with prepared.restored_elsewhere(cluster, file, {}) as other:
        prepared.check_saved_state(other)
        assert not (tmp_path / "cache" / "node-image").exists(), "the file contains the image"
    assert list((tmp_path / "cache" / "imported-layers").iterdir()) == []
