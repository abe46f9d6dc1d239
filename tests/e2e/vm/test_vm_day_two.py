"""Upgrade, backup and restore on a virtual machine."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.e2e.clusters.conftest import Clusters
from tests.e2e.clusters.conftest import clusters as clusters
from tests.e2e.clusters.versions import NEXT, using_version

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]
TIMEOUT_S = 3600
"""Without KVM, the first deployment to a master takes 26 minutes of a free core."""


def test_upgrade_backup_and_restore(clusters: Clusters, needs: Callable[..., None], tmp_path: Path) -> None:
    needs("virsh", root=True)
    cluster = clusters.lab(provider="libvirt", cpus=1)
    cluster.apply(timeout_s=TIMEOUT_S)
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
