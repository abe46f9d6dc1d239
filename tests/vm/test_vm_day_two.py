"""`kfs cluster` from the wheel on a machine of Vagrant: a new size, an upgrade, a backup and a restore."""

from pathlib import Path

import pytest

from tests.search.provisioner.clusters.conftest import Cluster, Clusters
from tests.search.provisioner.clusters.conftest import clusters as clusters
from tests.search.provisioner.clusters.versions import NEXT, use_wheel, using_version
from tests.vm.test_vm_vagrant import environment as environment

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]
TIMEOUT_S = 3600


def create_from_wheel(environment: dict[str, str], clusters: Clusters, folder: Path, **values: object) -> Cluster:
    """A test must request `environment` before `clusters`, so that the cluster is removed before its box."""
    fields = {"box": environment["LAB_BOX"], "management_cidr": environment["LAB_MANAGEMENT_CIDR"]}
    cluster = clusters.lab(provider="vagrant", cpus=1, **fields, **values)
    cluster.kubeconfig = cluster.directory / "vagrant/cluster/admin.kubeconfig"
    cluster.environment |= {name: environment[name] for name in ("VAGRANT_HOME", "VAGRANT_CHECKPOINT_DISABLE")}
    use_wheel(cluster, folder / "venv", "provisioner")
    cluster.apply(timeout_s=TIMEOUT_S)
    return cluster


def test_day_two(environment: dict[str, str], clusters: Clusters, tmp_path: Path) -> None:
    cluster = create_from_wheel(environment, clusters, tmp_path)
    cluster.write(disk_gb=12)
    cluster.apply(timeout_s=TIMEOUT_S)
    assert cluster.ssh("master-1", "df --block-size=G --output=size / | tail -1").strip() == "12G"
    cluster.kfs("check", timeout_s=TIMEOUT_S)
    cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")
    with using_version(cluster, tmp_path, NEXT):
        cluster.apply(timeout_s=TIMEOUT_S)
        assert "0.37.99" in cluster.ssh(
            "master-1", "grep -r ^__version__ /opt/k8sfromscratch/lib/*/*/k8sfromscratch/*.py"
        )
        recipient = cluster.kfs("backup", "keygen", str(tmp_path / "key")).stdout.strip()
        cluster.kfs("backup", "create", str(tmp_path / "vm.age"), f"--recipient={recipient}")
        cluster.kubectl("delete", "secret", "kept")
        cluster.kfs("restore", str(tmp_path / "vm.age"), f"--identity={tmp_path / 'key'}", "--yes", timeout_s=TIMEOUT_S)
    assert cluster.get("secret", "kept")["data"] == {"a": "Yg=="}
