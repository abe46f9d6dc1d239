"""What `pytest --kfs-cluster` does without a lab. `tests/search/provisioner/clusters/user_tests` has the rest."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch import Cluster

OWN = "name: own\nprovider: ssh\nmasters: [{name: master-1, address: 192.0.2.11}]\n"
OWN_SUITE = """
import os, pytest

def test_the_api(kfs_cluster, kfs_namespace):
    assert kfs_cluster.wait_for("configmap/marker")["metadata"]["name"] == "marker"
    assert os.environ["KUBECONFIG"] == str(kfs_cluster.kubeconfig)
    with pytest.raises(ValueError, match="real clocks"):
        kfs_cluster.advance(hours=1)

def test_refusals(kfs_cluster, request):
    for action in (kfs_cluster.disconnect_node, kfs_cluster.restore_snapshot, request.getfixturevalue):
        with pytest.raises(Exception, match="runs on your own machines"):
            action("kfs_machines")
"""
PLAIN_SUITE = """
import sys, pytest

def test_imports():
    assert [name for name in sys.modules if name.startswith(("k8sfromscratch.provisioning", "k8sfromscratch.api"))] == []

def test_machines(kfs_machines): ...

@pytest.mark.kfs_restore
def test_restore(): ...
"""


def run(folder: Path, suite: str, *words: str, prelude: str = "") -> str:
    (folder / "test_suite.py").write_text(suite)
    program = f"import sys, pytest\n{prelude}\nsys.exit(pytest.main())"
    plugins = ("--disable-plugin-autoload", "-p", "k8sfromscratch.tools.testing.plugin")
    variables = os.environ | {"KFS_STATE_DIR": str(folder / "state")}
    done = subprocess.run(
        [sys.executable, "-c", program, *plugins, *words], cwd=folder, env=variables, capture_output=True, text=True
    )
    return done.stdout + done.stderr


def test_own_machines_are_used_but_neither_deployed_nor_disturbed(tmp_path: Path) -> None:
    (tmp_path / "own.yaml").write_text(OWN)
    directory = tmp_path / "state/clusters/own"
    directory.mkdir(parents=True)
    with Cluster() as cluster:
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "marker"}})
        shutil.copy(cluster.kubeconfig, directory / "admin.kubeconfig")
        output = run(tmp_path, OWN_SUITE, "-Werror", "--kfs-cluster", "own.yaml")
    assert "2 passed" in output, output


def test_without_the_option_the_provisioner_is_not_loaded_and_machines_are_refused(tmp_path: Path) -> None:
    output = run(tmp_path, PLAIN_SUITE, "--strict-markers")
    assert "1 passed, 2 errors" in output and "kfs_machines needs the machines of a lab" in output, output


@pytest.mark.parametrize(
    ("text", "prelude", "message"),
    [
        (OWN, "sys.modules['pyinfra'] = None", "k8sfromscratch[provisioner]"),
        ("workers: many\n", "", "cluster.yaml:1: workers"),
        (OWN, "", "runs on your own machines"),
    ],
    ids=["no extra", "invalid file", "own machines"],
)
def test_a_wrong_start_has_a_message(tmp_path: Path, text: str, prelude: str, message: str) -> None:
    (tmp_path / "cluster.yaml").write_text(text)
    output = run(tmp_path, "", "--kfs-cluster=cluster.yaml", "--kfs-restore", prelude=prelude)
    assert output.startswith("ERROR: --kfs-cluster: "), output
    assert message in output or (prelude and "make -C" in output), output
