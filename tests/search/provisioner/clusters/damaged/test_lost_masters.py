"""Three masters of the provider `ssh`, of which the first dies, and then a second one. They stay dead."""

from tests.search.provisioner.clusters.damaged.checking import check, require_causes
from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.members import list_nodes


def test_the_first_master_dies_and_then_the_quorum(clusters: Clusters) -> None:
    machines = clusters.boot(masters=3)
    cluster = clusters.own(machines, api_address=machines.addresses["master-3"])
    cluster.environment |= {"KFS_BACKUP_PASSPHRASE": "test"}
    cluster.apply()

    machines.power_off("master-1")
    require_causes(cluster, "master-1 is down or hangs .* replace it in the file")
    assert "etcd would lose its quorum" in cluster.kfs("reboot", "master-2", "--yes", status=1).stderr
    for command in ("rollback", "rotate"):
        assert "master-1" in cluster.kfs(command, "--yes", status=1).stderr
    cluster.write(node_labels={"written": "by-master-2"})
    cluster.apply("--skip-unreachable")
    assert cluster.get("node", "master-3")["metadata"]["labels"]["written"] == "by-master-2"
    cluster.kubectl("create", "configmap", "last-write")

    machines.power_off("master-2")
    require_causes(
        cluster, "master-1 is down", "master-2 is down", "etcd has no quorum, because 2 of 3 masters are down"
    )
    assert "`kfs cluster backup create` still saves" in cluster.kfs("apply", "--skip-unreachable", status=1).stderr
    cluster.kfs("support")
    cluster.kfs("backup", "create", "rescued.age")
    cluster.write(masters=[machines.listed("master-3")])
    cluster.kfs("restore", "rescued.age", "--yes")
    cluster.apply("--prune")
    assert list(list_nodes(cluster)) == ["master-3"] and cluster.get("configmap", "last-write")
    assert [each["remedy"] for each in check(cluster)["findings"]] == ["run `kfs cluster rotate`"]
    cluster.kfs("destroy", "--yes")
