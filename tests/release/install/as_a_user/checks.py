"""`make release` runs these tests outside the repository, in an environment with only the new wheel and pytest."""

import subprocess
import sys
from importlib.metadata import version
from pathlib import Path

import pytest

from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.tools.console.assets import load_assets

KFS = Path(sys.executable).with_name("kfs")


def test_a_deployment_becomes_available(kfs_cluster: BlockingCluster, kfs_namespace: str) -> None:
    kfs_cluster.apply("web.yaml", namespace=kfs_namespace)
    kfs_cluster.wait_for("deployment/web", "Available", namespace=kfs_namespace, timeout_s=120)


def test_the_command_prints_the_version_of_the_wheel() -> None:
    assert version("k8sfromscratch") in subprocess.check_output([KFS, "--version"], text=True)


def test_clusters_are_listed_without_the_extra_provisioner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KFS_STATE_DIR", str(tmp_path))
    assert "There are no clusters" in subprocess.check_output([KFS, "cluster", "list"], text=True)


def test_the_console_is_built() -> None:
    assert load_assets()["/"].status == 200
