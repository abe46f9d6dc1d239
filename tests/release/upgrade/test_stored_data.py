"""Clusters, backups and snapshots that earlier commits have written open in this one, with all their data."""

from pathlib import Path

import pytest

from tests.support.provisioner.clusters import prepared
from tests.support.provisioner.clusters.fixtures import Clusters, _remove_clusters_of_test
from tests.support.provisioner.clusters.versions import using_commit

__all__ = ["_remove_clusters_of_test"]
pytestmark = pytest.mark.timeout(3600)

COMMITS = ("581a19de", "3fff7f13")
"""The first has all formats in their first versions, and the second pads etcd's log. Add one for each new format."""


@pytest.mark.parametrize("commit", COMMITS)
def test_what_a_commit_has_stored_opens_whole(clusters: Clusters, tmp_path: Path, commit: str) -> None:
    cluster = clusters.lab(workers=1)
    key, backup, snapshot = (str(tmp_path / name) for name in ("backup.key", "backup.age", "lab.snapshot"))
    with using_commit(cluster, tmp_path, commit):
        cluster.write(backups={"recipients": [cluster.kfs("backup", "keygen", key).stdout.strip()]})
        cluster.apply()
        prepared.prepare(cluster)
        cluster.kfs("backup", "create", backup, "--volumes")
        cluster.ssh("master-1", "systemctl start kfs-backup")
        (scheduled,) = cluster.ssh("master-1", "find /var/backups -name '*.age' -printf '%f '").split()
        cluster.kfs("snapshot", "save", prepared.SNAPSHOT, "--yes")
        cluster.kfs("snapshot", "export", prepared.SNAPSHOT, snapshot)

    cluster.apply()
    prepared.check_saved_state(cluster)
    cluster.kfs("backup", "fetch", scheduled)
    cluster.kfs("backup", "verify", scheduled, f"--identity={key}")

    cluster.kubectl("delete", "secret", "password")
    cluster.kubectl("create", "configmap", "later")
    cluster.kfs("restore", backup, f"--identity={key}", "--yes")
    prepared.check_saved_state(cluster)

    cluster.kfs("snapshot", "restore", prepared.SNAPSHOT, "--yes")
    prepared.check_saved_state(cluster)

    cluster.kfs("destroy", "--yes")
    cluster.kfs("snapshot", "delete", prepared.SNAPSHOT, "--yes")
    cluster.kfs("snapshot", "restore", snapshot)
    cluster.apply()
    prepared.check_saved_state(cluster)
    cluster.kfs("snapshot", "delete", prepared.SNAPSHOT, "--yes")
