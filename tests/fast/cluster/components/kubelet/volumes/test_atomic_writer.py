"""Atomic updates of volumes with content from API objects."""

import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet.decisions.volumes import File
from k8sfromscratch.components.kubelet.volumes import atomic_writer
from k8sfromscratch.linux.beneath import Directory


def write_files(volume: Path, files: dict[str, File], owner_gid: int | None = None) -> bool:
    with Directory.at(volume) as directory:
        return atomic_writer.write_files(directory, files, owner_gid=owner_gid)


def contents(volume) -> dict[str, bytes]:
    return {
        name: (volume / name).read_bytes()
        for name in os.listdir(volume)
        if not name.startswith("..") and (volume / name).is_file()
    }


def test_files_have_their_names_and_modes(tmp_path):
    assert write_files(tmp_path, {"a": File(b"1", 0o640), "dir/b": File(b"2", 0o400)})
    assert (tmp_path / "a").read_bytes() == b"1"
    assert (tmp_path / "dir" / "b").read_bytes() == b"2"
    assert [oct((tmp_path / name).stat().st_mode & 0o777) for name in ("a", "dir/b")] == ["0o640", "0o400"]
    assert os.readlink(tmp_path / "a") == "..data/a"


def test_an_update_replaces_all_files_with_one_link(tmp_path):
    write_files(tmp_path, {"a": File(b"1", 0o644), "old": File(b"x", 0o644)})
    before = os.readlink(tmp_path / "..data")
    with (tmp_path / "a").open("rb") as held:
        assert write_files(tmp_path, {"a": File(b"2", 0o644), "new": File(b"y", 0o644)})
        assert held.read() == b"1"
    assert os.readlink(tmp_path / "..data") != before
    assert contents(tmp_path) == {"a": b"2", "new": b"y"}
    assert len([n for n in os.listdir(tmp_path) if n.startswith("..")]) == 2


def test_the_hidden_directory_is_named_after_the_time(tmp_path):
    before = datetime.now(UTC).replace(microsecond=0)
    write_files(tmp_path, {"a": File(b"1", 0o644)})
    time, _, number = os.readlink(tmp_path / "..data").rpartition(".")
    assert before <= datetime.strptime(time, "..%Y_%m_%d_%H_%M_%S").replace(tzinfo=UTC) <= datetime.now(UTC)
    assert number.isdecimal()


def test_equal_files_are_not_written_again(tmp_path):
    files = {"a": File(b"1", 0o644)}
    write_files(tmp_path, files)
    before = os.readlink(tmp_path / "..data")
    assert not write_files(tmp_path, files)
    assert os.readlink(tmp_path / "..data") == before


def test_an_interrupted_update_is_completed(tmp_path):
    write_files(tmp_path, {"a": File(b"1", 0o644)})
    (tmp_path / "a").unlink()
    (tmp_path / "..data_tmp").symlink_to("nowhere")
    write_files(tmp_path, {"a": File(b"1", 0o644)})
    assert contents(tmp_path) == {"a": b"1"}
    write_files(tmp_path, {"a": File(b"2", 0o644)})
    assert contents(tmp_path) == {"a": b"2"}


@pytest.mark.parametrize("mode, expected", [(0o400, 0o440), (0o600, 0o640), (0o644, 0o644)])
def test_the_pods_group_can_read_the_files(tmp_path, mode, expected):
    write_files(tmp_path, {"a": File(b"1", mode, os.getuid())}, owner_gid=os.getgid())
    found = (tmp_path / "a").stat()
    assert (oct(found.st_mode & 0o777), found.st_uid, found.st_gid) == (oct(expected), os.getuid(), os.getgid())


def test_an_update_replaces_a_directory_that_has_the_name_of_a_new_key(tmp_path):
    write_files(tmp_path, {"a": File(b"1", 0o644)})
    (tmp_path / "b" / "below").mkdir(parents=True)
    write_files(tmp_path, {"a": File(b"1", 0o644), "b": File(b"2", 0o644)})
    assert contents(tmp_path) == {"a": b"1", "b": b"2"}


@pytest.mark.parametrize("target", ["../outside", "{outside}", "..", ".", "a/../../outside"])
def test_an_update_deletes_nothing_that_a_changed_data_link_refers_to(tmp_path, target):
    volume, outside = tmp_path / "volume", tmp_path / "outside"
    volume.mkdir()
    outside.mkdir()
    (outside / "kept").write_text("x")
    write_files(volume, {"a": File(b"1", 0o644)})
    (volume / "..data").unlink()
    (volume / "..data").symlink_to(target.format(outside=outside))
    assert write_files(volume, {"a": File(b"2", 0o644)})
    assert (outside / "kept").read_text() == "x"
    assert contents(volume) == {"a": b"2"}
    assert len(os.listdir(volume)) == 3


def test_an_update_replaces_a_data_directory(tmp_path):
    (tmp_path / "..data" / "a").mkdir(parents=True)
    assert write_files(tmp_path, {"a": File(b"1", 0o644)})
    assert contents(tmp_path) == {"a": b"1"}


def test_a_failed_update_leaves_nothing_behind(tmp_path):
    write_files(tmp_path, {"a": File(b"1", 0o644)})
    before = sorted(os.listdir(tmp_path))
    with pytest.raises(OSError, match="too long"):
        write_files(tmp_path, {"a": File(b"2", 0o644), "b" * 256: File(b"2", 0o644)})
    assert (sorted(os.listdir(tmp_path)), contents(tmp_path)) == (before, {"a": b"1"})
