"""The record of the lab is stored, and processes are identified by more than their ID."""

import os
from pathlib import Path

import pytest

from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.provisioning.cluster.home import ClusterHome
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


def test_changes_are_saved(home: ClusterHome) -> None:
    with LabRecord.locked(home) as record:
        record.machines["worker-1"] = MachineRecord(root="/somewhere", pid=1, start_time=2)
    assert LabRecord.load(home).machines["worker-1"].pid == 1


def test_a_failing_block_saves_its_changes(home: ClusterHome) -> None:
    with pytest.raises(RuntimeError), LabRecord.locked(home) as record:
        record.machines["worker-1"] = MachineRecord(root="/somewhere")
        raise RuntimeError("the creation failed half way")
    assert "worker-1" in LabRecord.load(home).machines


def test_a_missing_file_is_an_empty_record(home: ClusterHome) -> None:
    assert LabRecord.load(home) == LabRecord()


@pytest.mark.parametrize(
    ("text", "said"), [('{"machines": {"m": {"root": "/r", "later": 1}}}', "machines.m.later"), ('{"mach', "the file")]
)
def test_an_unreadable_record_is_kept_and_named(home: ClusterHome, tmp_path: Path, text: str, said: str) -> None:
    file = tmp_path / "record.json"
    file.write_text(text)
    with pytest.raises(ProvisioningError, match=f"{file} cannot be read .{said}"), LabRecord.locked(home):
        pass
    assert file.read_text() == text


def test_the_start_time_distinguishes_processes(home: ClusterHome) -> None:
    pid, started = ProcessId.of(os.getpid())
    machines = {
        "running": MachineRecord(root="/a", pid=pid, start_time=started),
        "reused": MachineRecord(root="/b", pid=pid, start_time=started - 1),
        "ended": MachineRecord(root="/c", pid=2**22 + 1, start_time=started),
        "stopped": MachineRecord(root="/d"),
    }
    LabRecord(machines=machines).save(home)
    assert provider_for(ClusterSpec(), home).names() == {name: name == "running" for name in machines}
