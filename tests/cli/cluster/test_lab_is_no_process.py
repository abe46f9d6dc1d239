"""`kfs cluster destroy` would otherwise delete a lab's files, and leave its machines running."""

from pathlib import Path

import pytest

from k8sfromscratch.cli.cluster import processes
from k8sfromscratch.lab import lifecycle


def test_a_lab_does_not_count_as_a_cluster_of_kfs_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "CLUSTERS_DIR", tmp_path)
    monkeypatch.setattr(lifecycle, "LAB_DIR", tmp_path / "lab")
    (tmp_path / "lab").mkdir()
    with lifecycle.lock_lab():
        assert processes.find_process("lab") is None
