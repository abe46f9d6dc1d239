"""`kfs cluster destroy` would otherwise delete a lab's files, and leave its machines running."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.commands import processes
from k8sfromscratch.provisioning.model.state_directory import StateDirectory


def test_a_lab_does_not_count_as_a_cluster_of_kfs_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paths, "CLUSTERS_DIR", tmp_path)
    with StateDirectory.find("lab").lock():
        assert processes.find_process("lab") is None
