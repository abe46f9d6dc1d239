"""The real `volumes.sh`: a copy equals its source, is used only when it is complete, and replaces no files."""

import io
import os
import random
import struct
import tarfile
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections import volume_calls
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume
from k8sfromscratch.provisioning.volumes.copies import complete_copy
from tests.support.folder_machine.folder import Broken, Killed
from tests.support.folder_machine.machine import FolderMachine

VOLUME = f"{layout.VOLUMES}/db"
UPLOADED = f"{layout.VOLUMES}/.incoming/db"
UNFINISHED = f"{layout.VOLUMES}/.incoming/.db"
OLD, NEW = "the present rows", "the uploaded rows"
ACCESS_LIST = struct.pack("<I" + "HHi" * 5, 2, *(1, 6, -1), *(2, 4, 1234), *(4, 4, -1), *(16, 4, -1), *(32, 4, -1))
"""Lets the user 1234 read, in the format of the kernel: a version, then the kind, rights and ID of each entry."""
NO_PROCESS = 2**22 + 1
"""Linux has no such process ID."""


@pytest.fixture
def node(machine: FolderMachine) -> FolderMachine:
    machine.write(f"{VOLUME}/rows", OLD)
    machine.write(f"{layout.VOLUMES}/other/rows", "the rows of another volume")
    return machine


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    entry = tarfile.TarInfo("rows")
    entry.size = len(NEW)
    with tarfile.open(tmp_path / "archive", "w:gz") as packed:
        packed.addfile(entry, io.BytesIO(NEW.encode()))
    return tmp_path / "archive"


def test_a_copy_has_the_hash_of_its_source(
    node: FolderMachine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(volume_calls, "CHUNK_MIB", 1)
    node.install_python()
    (node / VOLUME / "chunks").write_bytes(random.Random(1).randbytes(2**20))
    (node / VOLUME / "link").symlink_to("rows")
    (node / VOLUME / "hard").hardlink_to(node / VOLUME / "rows")
    shared = node.write(f"{VOLUME}/shared/file", mode=0o666)
    os.truncate(shared, 2**24)
    with suppress(OSError):  # the file system has no attributes, or the user is not root
        os.setxattr(shared, "user.checksum", b"0123")
        os.setxattr(node / VOLUME / "rows", "system.posix_acl_access", ACCESS_LIST)
        os.chown(shared, 1234, 1234)
    with node.revealing_nothing():
        with (tmp_path / "archive").open("wb") as output:
            assert not node.remote.download_volume("db", output)
        node.remote.upload_volume("db", tmp_path / "archive")
    assert node.remote.hash_volume("db", is_uploaded=True) == node.remote.hash_volume("db", is_uploaded=False)
    assert (node / UPLOADED / "shared/file").stat().st_blocks < 2**10, "the holes would fill the disk"
    with tarfile.open(tmp_path / "archive") as packed:
        assert packed.next().uname == "", "a name can belong to another user on the next machine"
    assert node.read_tree("/run") == {}
    node.write(f"{UPLOADED}/rows", NEW)
    assert node.remote.hash_volume("db", is_uploaded=True) != node.remote.hash_volume("db", is_uploaded=False)


@pytest.mark.parametrize("code", [1, 2])
def test_a_download_reports_files_that_have_changed_or_cannot_be_read(node: FolderMachine, code: int) -> None:
    node.system.exit_codes["tar"] = code
    if code == 1:
        assert node.remote.download_volume("db", io.BytesIO())
    else:
        with pytest.raises(StepFailed):
            node.remote.download_volume("db", io.BytesIO())
    assert node.read_tree("/run") == {}


def test_an_upload_has_its_name_only_when_it_is_complete_and_on_the_disk(node: FolderMachine, archive: Path) -> None:
    node.write(f"{UNFINISHED}/left", "of a killed upload")

    def is_absent_or_complete() -> bool:
        is_complete = node.read_tree(UPLOADED) == {f"{UPLOADED}/rows": NEW} and node.has_synced_content(UPLOADED)
        return is_complete or not (node / UPLOADED).exists()

    with node.always(is_absent_or_complete):
        node.remote.upload_volume("db", archive)
    assert node.remote.has_uploaded_volume("db") and node.has_synced_entries(f"{layout.VOLUMES}/.incoming")
    assert node.read(f"{VOLUME}/rows") == OLD


@pytest.mark.parametrize("fault", ["gzip", "tar", "sync"])
def test_a_failed_upload_leaves_nothing(node: FolderMachine, archive: Path, fault: str) -> None:
    before = node.read_tree()
    if fault == "gzip":
        archive.write_bytes(archive.read_bytes()[:-4])
    else:
        node.system.exit_codes[f"{fault} -"] = 2
    with pytest.raises(StepFailed):
        node.remote.upload_volume("db", archive)
    assert node.read_tree() == before


def test_an_earlier_upload_loses_its_name_before_its_files(node: FolderMachine, archive: Path) -> None:
    node.write(f"{UPLOADED}/rows", "of an earlier upload")
    node.system.mount(f"{UNFINISHED}/disk", is_bind=False)
    with pytest.raises(StepFailed, match="different device"):
        node.remote.upload_volume("db", archive)
    node.system.mounts.clear()
    node.remote.upload_volume("db", archive)
    assert node.read(f"{UPLOADED}/rows") == NEW
    assert not [step for step in node.steps if step.startswith("rm ") and step.endswith(UPLOADED)]


def test_a_moved_volume_remains_on_its_source(node: FolderMachine) -> None:
    with node.always(lambda: node.find(OLD)), node.revealing_nothing():
        for _ in range(2):
            node.remote.set_volume_aside("db", "moved")
    assert node.find(OLD) == [f"{layout.VOLUMES}/.moved/db/rows"]
    assert node.remote.list_volumes(["db", "other"]) == {"other"}
    assert node.has_synced_entries(layout.VOLUMES)


def test_a_volume_that_moves_twice_keeps_both_copies(node: FolderMachine) -> None:
    node.remote.set_volume_aside("db", "moved")
    node.write(f"{VOLUME}/rows", NEW)
    node.remote.set_volume_aside("db", "moved")
    assert node.find(OLD) and node.find(NEW) and not (node / VOLUME).exists()


@pytest.mark.parametrize("fault", [Killed, Broken])
def test_both_copies_survive_a_fault_at_any_step_of_the_switch(
    node: FolderMachine, fault: type[Killed | Broken]
) -> None:
    node.write(f"{UPLOADED}/rows", NEW)
    use = partial(node.remote.use_uploaded_volume, "db", "before")
    for interruption in node.interrupt(use, fault):
        assert isinstance(interruption.error, Killed | StepFailed), interruption.step
        use()
        assert node.read_tree(VOLUME) == {f"{VOLUME}/rows": NEW}, interruption.step
        assert node.find(OLD) == [f"{layout.VOLUMES}/.before/db/rows"], interruption.step
    assert node.has_synced_entries(layout.VOLUMES)


def test_no_container_keeps_writing_to_files_that_were_set_aside(node: FolderMachine) -> None:
    processes = {
        NO_PROCESS: ("kubepods/pod1", f"{VOLUME} /data"),
        NO_PROCESS + 1: ("kubepods/pod2", f"{VOLUME}2 /data"),
        NO_PROCESS + 2: ("system.slice/backup.service", f"{VOLUME} /data"),
        NO_PROCESS + 3: ("kubepods/driver", f"{VOLUME} /var/lib/kubelet/pods/1/volumes/db"),
    }
    for process, (cgroup, mount) in processes.items():
        node.write(f"/proc/{process}/cgroup", f"0::/{cgroup}\n")
        node.write(f"/proc/{process}/mountinfo", f"30 20 254:1 {mount} rw - ext4 /dev/vda rw\n")
    point = "/var/lib/kubelet/pods/1/volumes/db"
    node.system.mount(point, source=VOLUME, is_busy=True)
    node.system.mount("/var/lib/kubelet/pods/2/volumes/db2", source=f"{VOLUME}2")
    assert node.remote.is_volume_used("db") and not node.remote.is_volume_used("other")
    with pytest.raises(StepFailed):
        node.remote.set_volume_aside("db", "moved")
    assert node.read(f"{VOLUME}/rows") == OLD
    node.system.mount(point, source=VOLUME)
    node.remote.set_volume_aside("db", "moved")
    assert {step for step in node.steps if step.startswith("kill")} == {f"kill -KILL {NO_PROCESS}"}
    assert list(node.system.mounts) == ["/var/lib/kubelet/pods/2/volumes/db2"]


@pytest.mark.parametrize("name", ["..", "../release", "db/../other", "db;reboot", "-rf", ".incoming", "", "db\n"])
def test_a_name_from_a_backup_cannot_leave_the_folder_of_the_volumes(node: FolderMachine, name: str) -> None:
    with pytest.raises(StepFailed, match="not the name of a volume"):
        node.remote.set_volume_aside(name, "moved")
    assert node.commands == []


def test_volumes_are_measured_with_the_room_on_their_disk(node: FolderMachine) -> None:
    node.replace_program("df", "1B-blocks Avail Inodes IFree\n9 7 - -\n")
    node.write(f"{VOLUME}/more", random.Random(1).randbytes(2**16).hex())
    storage = node.remote.measure_volumes(["db", "absent"])
    assert (storage.total_bytes, storage.free_bytes, storage.total_inodes) == (9, 7, 0)
    assert node.steps[-1].endswith(f" {layout.VOLUMES}/")
    assert (storage.file_counts, storage.shared_with) == ({"db": 3}, ("nodefs", "imagefs"))
    assert storage.sizes_bytes.keys() == {"db"} and storage.sizes_bytes["db"] >= 2**16


def test_the_changes_of_a_volume_reach_its_uploaded_copy(node: FolderMachine, archive: Path) -> None:
    node.install_python()
    node.remote.upload_volume("db", archive)
    node.write(f"{VOLUME}/new/rows", NEW)
    other = MasterRemote(node.remote._shell)
    complete_copy(
        LocalVolume("db", "worker-1", "default/db"), node.remote, SimpleNamespace(name="worker-2", remote=other)
    )
    assert node.read_tree(UPLOADED) == {f"{UPLOADED}/rows": OLD, f"{UPLOADED}/new/rows": NEW}
    node.remote.discard_upload("db")
    assert not node.remote.has_uploaded_volume("db")
