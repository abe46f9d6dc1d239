"""Each cluster has its own state directory, in the default place or behind a link."""

import argparse
import os
from pathlib import Path

import pytest

from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory, list_names
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import parse_spec
from tests.support.checks.error_codes import naming


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path / "clusters")


def create(state_directory: StateDirectory, name: str, machine: str = "master-1") -> StateDirectory:
    ClusterFile(state_directory.applied_file).save(state_directory.applied_file, {"name": name, "workers": 1})
    LabRecord(machines={machine: MachineRecord(root="/nowhere")}).save(state_directory)
    state_directory.register(name)
    return state_directory


def test_one_process_manages_two_clusters(tmp_path: Path) -> None:
    state_directories = (
        create(StateDirectory.find("a"), "a"),
        create(StateDirectory(tmp_path / ".lab"), "b", "worker-1"),
    )
    before = dict(os.environ)
    clusters = [selection.select(argparse.Namespace(name=name, file=None)) for name in list_names()]
    assert [list(vars(each)["provider"].names()) for each in clusters] == [["master-1"], ["worker-1"]]
    for cluster, state_directory in zip(clusters, state_directories, strict=True):
        variables = cluster.build_pyinfra().build_environment()
        assert StateDirectory.of_lab(variables) == state_directory
    assert os.environ == before
    state_directories[1].remove()
    assert os.listdir(paths.CLUSTERS_DIR) == ["a"]


def test_a_name_belongs_to_one_state_directory_until_that_is_gone(tmp_path: Path) -> None:
    first = create(StateDirectory(tmp_path / "first"), "a")
    with pytest.raises(ProvisioningError, match=naming(Code.NAME_TAKEN, str(first.path))):
        create(StateDirectory(tmp_path / "second"), "a")
    first.path.rename(tmp_path / "deleted")
    assert list_names() == [] and StateDirectory.find("a").is_in_default_place


def test_a_file_with_the_name_of_a_checkouts_lab_does_not_select_it_silently(tmp_path: Path) -> None:
    state_directory = create(StateDirectory(tmp_path / ".lab"), "a")
    assert loader.find_other_file(*sources.find_by_name("a")) is None
    file = tmp_path / "cluster.yaml"
    file.write_text("name: a")
    assert loader.find_other_file(*sources.find_by_path(file)) == state_directory.applied_file
    with pytest.raises(SpecError, match=naming(Code.OTHER_FILE, "--name a")):
        sources.refuse_namesake(file)


def test_the_applied_cluster_has_the_machines_of_both_files_and_the_old_sizes(tmp_path: Path) -> None:
    def build_file(**pools: dict[str, int]) -> ClusterFile:
        return ClusterFile(
            tmp_path / "cluster.yaml", values={"name": "a", "provider": "libvirt", "workers": 0, "pools": pools}
        )

    state_directory, old = (
        create(StateDirectory.find("a"), "a"),
        build_file(more={"count": 1, "cpus": 3}, less={"count": 2}, gone={}),
    )
    old.save(state_directory.applied_file, dict(old.values))
    new = build_file(more={"count": 2, "cpus": 4}, less={"count": 1}, new={})
    cpus = {each.name: each.cpus for each in parse_spec(sources.build_applied(new, state_directory)).machines}
    assert cpus.keys() == {"master-1", "more-1", "more-2", "less-1", "less-2", "gone-1", "new-1"}
    assert cpus["more-1"] == 3
