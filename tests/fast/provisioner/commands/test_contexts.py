"""The user's kubeconfig: a cluster changes only its own entries."""

import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import own
from k8sfromscratch.provisioning.commands.processes import ProcessCluster
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.runner import contexts
from tests.support.checks.error_codes import naming

SERVER = "https://192.0.2.1:6443"


def build_config(server: str = SERVER, ca: str = "ours", name: str = "kfs-mine") -> dict[str, Any]:
    return {
        "clusters": [{"name": name, "cluster": {"server": server, "certificate-authority-data": ca}}],
        "users": [{"name": name, "user": {"token": ca}}],
        "contexts": [{"name": "kfs-mine", "context": {"cluster": name, "user": name}}],
    }


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr("os.environ", {"KUBECONFIG": str(tmp_path / "config")})
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path)
    return tmp_path.resolve() / "config"


@pytest.fixture
def cluster(file: Path) -> ProcessCluster:
    cluster = ProcessCluster("mine")
    cluster.state_directory.path.mkdir()
    cluster.kubeconfig.write_text(yaml.safe_dump(build_config()))
    return cluster


@pytest.mark.parametrize(
    "other",
    [
        build_config("https://elsewhere", "theirs"),
        build_config(name="renamed"),
        {"users": build_config()["users"]},
        {"clusters": [{"name": "kfs-mine", "cluster": None}]},
    ],
)
def test_entries_of_another_cluster_with_the_same_name_remain(cluster: ProcessCluster, file: Path, other: dict) -> None:
    contexts.merge_context(cluster)
    file.write_text(text := yaml.safe_dump(other))
    with pytest.raises(ProvisioningError, match=naming(Code.NAME_TAKEN, "kfs-mine")):
        contexts.merge_context(cluster)
    contexts.refresh_contexts(cluster)
    assert contexts.find_files_with_context(cluster) == [] and file.read_text() == text


def test_a_merge_does_not_hide_the_context_of_a_later_file(cluster: ProcessCluster, file: Path) -> None:
    later = file.with_name("later")
    later.write_text(yaml.safe_dump(build_config("https://elsewhere", "theirs")))
    os.environ["KUBECONFIG"] += f"{os.pathsep}{later}"
    with pytest.raises(ProvisioningError, match=naming(Code.NAME_TAKEN, "later")):
        contexts.merge_context(cluster)


@pytest.mark.parametrize("changed", [build_config(ca="rotated"), build_config("https://192.0.2.2:6443")])
def test_entries_follow_a_new_ca_or_a_new_address(cluster: ProcessCluster, file: Path, changed: dict) -> None:
    contexts.merge_context(cluster)
    cluster.kubeconfig.write_text(yaml.safe_dump(changed))
    contexts.refresh_contexts(cluster)
    assert yaml.safe_load(file.read_text())["clusters"] == changed["clusters"]


@pytest.mark.parametrize(("server", "is_own"), [(SERVER, True), ("https://elsewhere", False)])
def test_the_address_in_the_cluster_file_decides_after_the_state_directory_was_lost(
    file: Path, server: str, is_own: bool
) -> None:
    values = {
        "name": "mine",
        "masters": [{"name": "m", "address": "192.0.2.1"}],
        "directory": str(file.with_name("lost")),
    }
    cluster = own.OwnCluster(ClusterFile(file.with_name("cluster.yaml"), values=values), StateDirectory.find("mine"))
    file.write_text(yaml.safe_dump(build_config(server)))
    assert contexts.find_files_with_context(cluster) == [file] * is_own


def test_texts_that_kubectl_would_read_as_numbers_keep_their_quotes(cluster: ProcessCluster, file: Path) -> None:
    file.write_text('contexts: [{name: "n", context: {namespace: "123e45"}}]')
    contexts.merge_context(cluster)
    assert 'name: "n"' in file.read_text() and 'namespace: "123e45"' in file.read_text()


def test_a_special_file_is_not_replaced(cluster: ProcessCluster, file: Path) -> None:
    """Scripts set KUBECONFIG to /dev/null, which root could replace."""
    file.mkdir()
    with pytest.raises(ProvisioningError, match=naming(Code.KUBECONFIG_UNUSABLE)):
        contexts.merge_context(cluster)


def test_root_leaves_the_file_to_its_owner(
    cluster: ProcessCluster, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    owners = []
    file.touch()
    before = file.stat()
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("os.chown", lambda *arguments: owners.append(arguments))
    contexts.merge_context(cluster)
    assert owners == [(file, before.st_uid, before.st_gid)]
