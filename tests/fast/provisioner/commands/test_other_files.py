"""A command does not take another file for the cluster's file, or for a part of the deployment."""

import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.cli.main import build_parser
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands.own import OwnCluster
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.providers.snapshots import archive
from k8sfromscratch.provisioning.providers.snapshots.catalog import Description
from tests.support.checks.error_codes import naming

FILE = "name: mine\nmasters: [{name: m, address: 192.0.2.1}]\n"


@pytest.fixture(autouse=True)
def _applied_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("os.environ", {"KUBECONFIG": str(tmp_path / "config")})
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")
    monkeypatch.setattr(OwnCluster, "check_host", lambda _cluster: None)
    monkeypatch.setattr(OwnCluster, "destroy", lambda _cluster, **_: 0)
    Path("cluster.yaml").write_text(FILE)
    ClusterFile.read(Path("cluster.yaml")).save(tmp_path / "clusters" / "mine" / "cluster.yaml")


def run(*words: str) -> int:
    arguments = build_parser(["cluster"]).parse_args(["cluster", *words])
    return arguments.run_subcommand(arguments)


def test_destroy_refuses_the_file_of_another_project_with_the_same_name() -> None:
    Path("other.yaml").write_text(FILE.replace("192.0.2.1", "192.0.2.2"))
    with pytest.raises(SpecError, match=naming(Code.OTHER_FILE, "cluster.yaml", "--name mine")):
        run("destroy", "--yes", "--file=other.yaml")
    assert run("destroy", "--yes", "--name=mine") == 0


def test_destroy_accepts_a_copy_and_a_moved_file() -> None:
    Path("other.yaml").write_text(FILE)
    assert run("destroy", "--yes", "--file=other.yaml") == 0
    Path("other.yaml").write_text(FILE + "history_minutes: 9\n")
    Path("cluster.yaml").unlink()
    assert run("destroy", "--yes", "--file=other.yaml") == 0


def test_a_snapshot_does_not_replace_the_keys_of_own_machines(monkeypatch: pytest.MonkeyPatch) -> None:
    saved = Description(
        uid="0" * 16, name="a", created=datetime.now(UTC), version="1", architecture="x", settings={}, has_dns=True
    )
    monkeypatch.setattr(archive, "read_description", lambda file: saved)
    Path("lab.yaml").write_text("name: mine\n")
    with pytest.raises(ProvisioningError, match=naming(Code.NAME_TAKEN, "mine")):
        run("snapshot", "restore", "./a.snapshot", "--file=lab.yaml")


def test_a_file_that_cannot_be_read_twice_is_refused() -> None:
    """The second reader of a pipe would find an empty file, which describes the default lab."""
    with pytest.raises(SpecError, match=naming(Code.INVALID_ARGUMENTS, os.devnull)):
        run("plan", f"--file={os.devnull}")


def test_a_plan_does_not_let_pyinfra_execute_the_projects_config_py() -> None:
    Path("cluster.yaml").write_text(FILE + "ssh: {host: 127.0.0.1, port: 1}\n")
    Path("config.py").write_text("open('executed', 'w')")
    with pytest.raises(ProvisioningError, match="no machine can be read"):
        run("plan")
    assert not Path("executed").exists()
