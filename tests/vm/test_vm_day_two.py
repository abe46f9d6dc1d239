"""`kfs cluster` from the wheel on a machine of Vagrant: a new size, an upgrade, a backup and a restore."""

from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.versions import NEXT, using_version
from tests.support.vm.day_two import TIMEOUT_S, create_from_wheel
from tests.support.vm.vagrant import environment as environment

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]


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
