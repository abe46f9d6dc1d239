"""Opening, creating and deleting files in a directory that other programs change."""

import errno
import os
from pathlib import Path

import pytest

from k8sfromscratch.linux import beneath
from k8sfromscratch.linux.beneath import Directory


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """Creates a directory with a link of each type to `outside`, which is next to it."""
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside" / "file").write_text("outside")
    root = tmp_path / "root"
    (root / "inside").mkdir(parents=True)
    (root / "inside" / "file").write_text("inside")
    (root / "absolute").symlink_to(tmp_path / "outside")
    (root / "relative").symlink_to("../outside")
    (root / "to_file").symlink_to("../outside/file")
    return root


@pytest.mark.parametrize(
    "path", ["absolute/file", "relative/file", "to_file", "../outside/file", "inside/../../outside/file"]
)
def test_no_method_accesses_a_file_outside_of_the_directory(root: Path, path):
    parent = path.rpartition("/")[0]
    with Directory.at(root) as directory:
        calls = [
            lambda: directory.read_file(path, 100),
            lambda: directory.overwrite_file(path, b"changed", 0o777),
            lambda: directory.make_directory(f"{path}/new", 0o777),
        ]
        if parent:
            calls += [
                lambda: directory.create_file(f"{parent}/new", 0o777),
                lambda: directory.make_link(f"{parent}/new", "x"),
                lambda: directory.move("inside/file", f"{parent}/new"),
                lambda: directory.move(path, "moved"),
                lambda: directory.delete(path),
            ]
        for call in calls:
            with pytest.raises(OSError) as failure:
                call()
            assert failure.value.errno in (errno.ELOOP, errno.ENOTDIR, errno.EXDEV)
    assert os.listdir(root.parent / "outside") == ["file"]
    assert (root.parent / "outside" / "file").read_text() == "outside"
    assert (root.parent / "outside" / "file").stat().st_mode & 0o777 != 0o777


def test_a_deletion_deletes_links_and_not_their_targets(root: Path) -> None:
    with Directory.at(root.parent) as directory:
        directory.delete("root")
        directory.delete("root")
    assert os.listdir(root.parent) == ["outside"]
    assert os.listdir(root.parent / "outside") == ["file"]


def test_a_tree_deeper_than_the_longest_path_can_be_deleted(tmp_path: Path) -> None:
    """A container can create such a tree, so its depth must not prevent the deletion."""
    (tmp_path / "tree").mkdir()
    current = os.open(tmp_path / "tree", os.O_RDONLY)
    for _ in range(3000):
        os.mkdir("directory", dir_fd=current)
        below = os.open("directory", os.O_RDONLY, dir_fd=current)
        os.close(current)
        current = below
    os.close(current)
    with Directory.at(tmp_path) as directory:
        directory.delete("tree")
    assert os.listdir(tmp_path) == []


def test_pipes_are_rejected_without_waiting(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    with Directory.at(tmp_path) as directory, pytest.raises(OSError, match="Not a regular file"):
        directory.read_file("pipe", 1)


def test_modes_do_not_depend_on_the_umask(tmp_path: Path) -> None:
    with Directory.at(tmp_path) as directory:
        directory.make_directory("a/b", 0o777).close()
        directory.create_file("a/b/file", 0o666).close()
        modes = [status.st_mode & 0o777 for path in ("a", "a/b", "a/b/file") if (status := directory.status(path))]
    assert modes == [0o777, 0o777, 0o666]


def test_a_path_with_a_null_character_is_rejected(tmp_path: Path) -> None:
    with Directory.at(tmp_path) as directory, pytest.raises(OSError, match="null character"):
        directory.open_directory("\0/..")


def test_an_old_kernel_causes_a_clear_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(beneath, "_SYS_OPENAT2", 100_000)
    with Directory.at(tmp_path) as directory, pytest.raises(OSError, match=r"Linux 5\.6 or later is required"):
        directory.open_directory("x")
