"""A cut of power leaves the file systems of the host alone. Labs test the rest: `damaged/test_power_cut.py`."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.nspawn import disk, power
from k8sfromscratch.provisioning.providers.nspawn.faults import Faults
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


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


def test_faults_reject_other_providers_and_wrong_arguments(state_directory: StateDirectory) -> None:
    with pytest.raises(SpecError, match="not supported for libvirt machines"):
        Faults(provider_for(ClusterSpec(provider="libvirt"), state_directory))
    faults = Faults(provider_for(ClusterSpec(), state_directory))
    with pytest.raises(SpecError, match="1 to 99 percent, not 100"):
        faults.lose_packets(100, "worker-1")
    with pytest.raises(SpecError, match="no running machine 'worker-1'"):
        faults.partition("worker-1")
