"""Replaced files survive a power failure, and the kubelet starts on files that did not."""

import os
import stat
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.images.decisions.access import ImageAccess
from k8sfromscratch.components.kubelet.images.records import ImageRecords
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_checkpoint import decode_cpu_state
from k8sfromscratch.components.kubelet.node_resources.state_file import StateFile
from k8sfromscratch.linux.durable_files import open_replacement, replace_file


@pytest.mark.parametrize(
    ("name", "write"),
    [
        ("file", lambda root: replace_file(root / "file", b"new")),
        ("state", lambda root: StateFile(root / "state", "CPU").write(b"new")),
        ("image_manager/pulled.json", lambda root: ImageRecords(root).save(ImageAccess())),
    ],
)
def test_the_content_is_synced_before_it_gets_its_name_and_the_directory_after(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, write
) -> None:
    synced = []

    def note(descriptor: int) -> None:
        status = os.fstat(descriptor)
        synced.append(("directory" if stat.S_ISDIR(status.st_mode) else status.st_size, (tmp_path / name).exists()))

    monkeypatch.setattr(os, "fsync", note)
    write(tmp_path)
    assert synced == [((tmp_path / name).stat().st_size, False), ("directory", True)]


def test_a_failed_write_keeps_the_old_file_and_leaves_no_draft(tmp_path: Path) -> None:
    replace_file(tmp_path / "file", b"old", 0o640)
    with pytest.raises(OSError, match="full"), open_replacement(tmp_path / "file", 0o644) as stream:
        stream.write(b"half")
        raise OSError("full")
    (file,) = tmp_path.iterdir()
    assert (file.read_bytes(), stat.S_IMODE(file.stat().st_mode)) == (b"old", 0o640)


@pytest.mark.parametrize("content", [b"", bytes(60)])
def test_a_state_file_that_a_power_failure_has_emptied_counts_as_missing(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "state").write_bytes(content)
    assert StateFile(tmp_path / "state", "CPU").read(lambda found: decode_cpu_state(found, "static")) is None
