"""The own disks of nspawn machines."""

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.providers.nspawn import disk


@pytest.fixture(autouse=True)
def _templates(needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    needs("mkfs.ext4", root=True)
    monkeypatch.setattr(disk, "TEMPLATES", tmp_path / "disks")


def make_machine(directory: Path, name: str = "master-1") -> Path:
    machine = directory / "machines" / name
    for part in disk.DIRECTORIES:
        (machine / part).mkdir(parents=True)
    (machine / "upper" / name).touch()
    return machine


def make_store(directory: Path, name: str = "store") -> Path:
    store = directory / "containerd" / name
    store.mkdir(parents=True)
    (store / "blob").write_text(name)
    return store


def run_on_disk(machine: Path, script: str) -> list[str]:
    words = ["unshare", "--mount", "--propagation=private", *disk.mount_words(machine)]
    command = [*words, "sh", "-ec", f"cd {machine}/disk; {script}"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.split()


def test_a_disk_contains_the_machines_files_and_is_mounted_only_for_its_command(tmp_path: Path) -> None:
    machine = make_machine(tmp_path)
    disk.create(machine, 1, make_store(tmp_path))
    assert run_on_disk(machine, "ls upper; ls -d work docker; cat containerd/blob") == [
        "master-1",
        "docker",
        "work",
        "store",
    ]
    blocks, block_bytes = run_on_disk(machine, "stat -f -c '%b %S' .")
    assert 0.9 < int(blocks) * int(block_bytes) / (1 << 30) <= 1
    assert (machine / "disk.img").stat().st_blocks * 512 < 100 << 20, "the file must be sparse"
    assert not any((machine / "disk").iterdir())
    devices = subprocess.run(["losetup", "--all"], check=True, capture_output=True, text=True).stdout
    assert str(machine) not in devices


def test_machines_share_only_the_images_of_their_template(tmp_path: Path) -> None:
    store = make_store(tmp_path)
    master, worker = make_machine(tmp_path), make_machine(tmp_path, "worker-1")
    disk.create(master, 1, store)
    run_on_disk(master, "echo changed >containerd/blob")
    (store / "blob").write_text("read again")
    disk.create(worker, 1, store)
    assert run_on_disk(worker, "ls upper; cat containerd/blob") == ["worker-1", "store"]
    assert (worker / disk.FILE).stat().st_mode & 0o777 == 0o600


def test_a_template_is_removed_after_its_store(tmp_path: Path) -> None:
    for name in ("deleted", "kept", "new"):
        store = make_store(tmp_path, name)
        disk.create(make_machine(tmp_path, name), 1, store)
        if name == "deleted":
            shutil.rmtree(store)
    assert sorted(folder.name for folder in disk.TEMPLATES.iterdir()) == ["kept", "new"]


def test_a_host_without_loop_devices_is_reported_with_the_setting(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(disk, "FILL", disk.FILL.replace("-o loop", "-o nonsense,loop"))
    with pytest.raises(MissingTool, match="Set `disk_gb: 0`"):
        disk.create(make_machine(tmp_path), 1, None)
