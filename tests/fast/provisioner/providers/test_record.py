"""The record of the lab is stored, and processes are identified by more than their ID."""

import json
import os
from pathlib import Path

import pytest

from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.libvirt.owner import find_owner
from k8sfromscratch.provisioning.providers.record import LabRecord, MachineRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


def test_changes_are_saved(state_directory: StateDirectory) -> None:
    with LabRecord.locked(state_directory) as record:
        record.machines["worker-1"] = MachineRecord(root="/somewhere", pid=1, start_time=2)
    assert LabRecord.load(state_directory).machines["worker-1"].pid == 1


def test_a_failing_block_saves_its_changes(state_directory: StateDirectory) -> None:
    with pytest.raises(RuntimeError), LabRecord.locked(state_directory) as record:
        record.machines["worker-1"] = MachineRecord(root="/somewhere")
        raise RuntimeError("the creation failed half way")
    assert "worker-1" in LabRecord.load(state_directory).machines


@pytest.mark.parametrize(("stored", "owner"), [({}, "old"), ({"owner": ""}, "old"), ({"owner": "old-1f"}, "old-1f")])
def test_libvirts_objects_without_a_recorded_owner_have_the_labs_name(
    state_directory: StateDirectory, stored: dict[str, str], owner: str
) -> None:
    libvirt = {"uri": "qemu:///system", "network": "", "pool": "old-machines", **stored}
    (state_directory.path / "record.json").write_text(json.dumps({"libvirt": libvirt}))
    assert find_owner("old", state_directory) == owner


def test_a_missing_file_is_an_empty_record(state_directory: StateDirectory) -> None:
    assert LabRecord.load(state_directory) == LabRecord()


@pytest.mark.parametrize(
    ("text", "said"), [('{"machines": {"m": {"root": "/r", "later": 1}}}', "machines.m.later"), ('{"mach', "the file")]
)
def test_an_unreadable_record_is_kept_and_named(
    state_directory: StateDirectory, tmp_path: Path, text: str, said: str
) -> None:
    file = tmp_path / "record.json"
    file.write_text(text)
    with pytest.raises(ProvisioningError, match=f"{file} cannot be read .{said}"), LabRecord.locked(state_directory):
        pass
    assert file.read_text() == text


def test_the_start_time_distinguishes_processes(state_directory: StateDirectory) -> None:
    pid, started = ProcessId.of(os.getpid())
    machines = {
        "running": MachineRecord(root="/a", pid=pid, start_time=started),
        "reused": MachineRecord(root="/b", pid=pid, start_time=started - 1),
        "ended": MachineRecord(root="/c", pid=2**22 + 1, start_time=started),
        "stopped": MachineRecord(root="/d"),
    }
    LabRecord(machines=machines).save(state_directory)
    assert provider_for(ClusterSpec(), state_directory).names() == {name: name == "running" for name in machines}
