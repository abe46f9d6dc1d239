"""Commands that are killed on machines of the provider `ssh`, and wrong files. Each test follows the printed advice."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from k8sfromscratch import __version__
from k8sfromscratch.machine_tool.layout import ETCD_DATA, UNITS
from tests.search.provisioner.clusters.damaged.checking import check, require_causes, wait_until_healthy
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.upgrade import VERSION
from tests.support.provisioner.clusters.versions import NEXT, using_version


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    cluster = clusters.own(clusters.boot(workers=1))
    cluster.environment |= {"KFS_BACKUP_PASSPHRASE": "test"}
    cluster.apply()
    return cluster


def kill_when(cluster: Cluster, condition: str, *words: str) -> None:
    """Kills a command as soon as a shell command succeeds on the master."""
    command = cluster.build_command(*words)
    with subprocess.Popen(command, cwd=cluster.file.parent, env=cluster.environment, start_new_session=True) as process:
        try:
            cluster.ssh("master-1", f"until {condition}; do sleep 0.1; done")
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def read_versions(cluster: Cluster) -> list[str]:
    return [cluster.ssh(name, VERSION).strip() for name in ("master-1", "worker-1")]


def test_an_upgrade_is_killed(cluster: Cluster, tmp_path: Path) -> None:
    process = "systemctl show --value --property=MainPID kube-apiserver"
    with using_version(cluster, tmp_path, NEXT):
        kill_when(cluster, f"[ $({process}) != {cluster.ssh('master-1', process).strip()} ]", "apply")
        assert read_versions(cluster) == ["0.37.99", __version__]
        assert "`apply` was interrupted on master-1" in str(check(cluster)["findings"])
        cluster.apply()
        assert read_versions(cluster) == ["0.37.99"] * 2
    assert "add --allow-downgrade" in cluster.kfs("apply", status=1).stderr
    cluster.kfs("rollback", "--yes")
    assert read_versions(cluster) == [__version__] * 2
    wait_until_healthy(cluster)


def test_a_restore_is_killed(cluster: Cluster, tmp_path: Path) -> None:
    file = str(tmp_path / "saved.age")
    cluster.kubectl("create", "secret", "generic", "saved", "--from-literal=a=b")
    cluster.kfs("backup", "create", file)
    cluster.kubectl("delete", "secret", "saved")
    is_stopped = f"[ -e {ETCD_DATA}/restore-unfinished ] && ! systemctl --quiet is-active kube-apiserver"
    kill_when(cluster, is_stopped, "restore", file, "--yes")
    require_causes(cluster, "a restore was interrupted: run `kfs cluster restore` again")
    assert "kfs cluster restore" in cluster.kfs("apply", status=1).stderr
    cluster.kfs("restore", file, "--yes")
    assert cluster.get("secret", "saved")["data"] == {"a": "Yg=="}
    wait_until_healthy(cluster)


def test_a_file_and_an_object_are_deleted_by_hand(cluster: Cluster) -> None:
    cluster.ssh("worker-1", f"systemctl stop kube-proxy && rm {UNITS}/kube-proxy.service && systemctl daemon-reload")
    cluster.kfs("kubectl", "-n", "kube-system", "delete", "service", "kube-dns")
    require_causes(cluster, "kube-proxy.service on worker-1 is missing: .* apply`", ".*service/kube-dns.* apply`")
    cluster.apply()
    wait_until_healthy(cluster)


def test_a_damaged_database_is_restored(cluster: Cluster, tmp_path: Path) -> None:
    cluster.kfs("backup", "create", file := str(tmp_path / "saved.age"))
    cluster.ssh(
        "master-1", f"systemctl stop etcd && seq 9999 >{ETCD_DATA}/db/data.mdb && systemctl start --no-block etcd"
    )
    require_causes(cluster, "etcd's database on master-1 is damaged: run `kfs cluster restore`")
    cluster.kfs("restore", file, "--yes")
    wait_until_healthy(cluster)


def test_a_setting_that_breaks_containerd_reaches_no_second_machine(cluster: Cluster) -> None:
    before = cluster.ssh("worker-1", process := "systemctl show --property=MainPID containerd")
    cluster.write(containerd_config='plugins."io.containerd.grpc.v1.cri".containerd.default_runtime_name = "missing"')
    try:
        failures = str(cluster.apply(status=1)["failures"])
    finally:
        cluster.write(containerd_config=None)
    assert "default_runtime_name" in failures and "the cluster runs as before" in failures
    assert cluster.ssh("worker-1", process) == before
    wait_until_healthy(cluster)
