"""A cut of power leaves the file systems of the host alone. Labs test the rest: `damaged/test_power_cut.py`."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.providers.nspawn import disk, power


@pytest.mark.parametrize("has_disk", [False, True], ids=["without a disk", "before its disk is mounted"])
def test_a_machine_on_the_file_system_of_the_host_is_only_killed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_disk: bool
) -> None:
    if has_disk:
        (tmp_path / disk.MOUNT_POINT).mkdir()
        (tmp_path / disk.FILE).touch()
    steps: list[str] = []
    monkeypatch.setattr(power.fcntl, "ioctl", lambda *_: pytest.fail("it shuts the file system of the host down"))
    monkeypatch.setattr(power, "run", lambda *_: pytest.fail("it looks for loop devices of the host"))
    monkeypatch.setattr(power, "attempt", lambda words: steps.append(" ".join(words)))
    monkeypatch.setattr(power.cgroups, "remove", steps.append)
    power.cut("lab-worker-1", tmp_path, os.getpid())
    assert steps == ["ip link set vb-lab-worker-1 down", "lab-worker-1"]
    assert not (tmp_path / power.MARKER).exists()
