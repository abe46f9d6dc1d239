"""The own disks of nspawn machines."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.providers.nspawn import disk


def make_machine(directory: Path) -> Path:
    machine = directory / "machines" / "master-1"
    for part in ("upper/etc", "containerd/blobs"):
        (machine / part).mkdir(parents=True)
        (machine / part / "file").write_text(part)
    return machine


def test_a_disk_contains_the_machines_files_and_is_mounted_only_for_its_command(
    needs: Callable[..., None], tmp_path: Path
) -> None:
    needs("mkfs.ext4", root=True)
    machine = make_machine(tmp_path)
    disk.create(machine, 1, machine / "containerd")
    words = ["unshare", "--mount", "--propagation=private", *disk.mount_words(machine)]
    look = f"cd {machine}/disk && cat upper/etc/file containerd/blobs/file && stat -f -c ' %b %S' . && ls -d work"
    shown = subprocess.run([*words, "sh", "-c", look], check=True, capture_output=True, text=True).stdout
    content, blocks, block_bytes, work = shown.split()
    assert (content, work) == ("upper/etccontainerd/blobs", "work")
    assert 0.9 < int(blocks) * int(block_bytes) / (1 << 30) <= 1
    assert (machine / "disk.img").stat().st_blocks * 512 < 100 << 20, "the file must be sparse"
    assert not any((machine / "disk").iterdir())
    devices = subprocess.run(["losetup", "--all"], check=True, capture_output=True, text=True).stdout
    assert str(machine) not in devices


def test_a_host_without_loop_devices_is_reported_with_the_setting(
    needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    needs("mkfs.ext4", root=True)
    machine = make_machine(tmp_path)
    monkeypatch.setattr(disk, "FILL", disk.FILL.replace("-o loop", "-o nonsense,loop"))
    with pytest.raises(MissingTool, match="Set `disk_gb: 0`"):
        disk.create(machine, 1, machine / "containerd")
