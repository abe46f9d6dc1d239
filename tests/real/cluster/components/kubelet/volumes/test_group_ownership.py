"""Access of a pod's `fsGroup` to the files of a volume."""

import os
import stat

import pytest

from k8sfromscratch.components.kubelet.volumes.group_ownership import set_group
from k8sfromscratch.linux.beneath import Directory


@pytest.fixture
def volume(needs, tmp_path):
    needs(root=True)
    (tmp_path / "volume/a/b").mkdir(parents=True)
    (tmp_path / "volume/a/b/file").write_text("x")
    (tmp_path / "volume/a/b/file").chmod(0o600)
    (tmp_path / "volume/pipe").parent.mkdir(exist_ok=True)
    os.mkfifo(tmp_path / "volume/pipe")
    return tmp_path / "volume"


def apply(volume, gid, **options):
    with Directory.at(volume) as directory:
        set_group(directory, gid, **{"only_on_mismatch": False, **options})


def describe(path):
    status = path.lstat()
    return status.st_gid, oct(stat.S_IMODE(status.st_mode))


def test_the_group_can_write_everywhere(volume):
    apply(volume, 2000)
    assert describe(volume / "a/b/file") == (2000, "0o660")
    assert describe(volume / "a/b") == describe(volume) == (2000, "0o2775")
    assert describe(volume / "pipe")[0] == 2000


def test_links_are_not_followed(volume, tmp_path):
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "file").write_text("x")
    before = describe(outside), describe(outside / "file")
    (volume / "directory").symlink_to(outside)
    (volume / "file").symlink_to(outside / "file")
    apply(volume, 2000)
    assert (describe(outside), describe(outside / "file")) == before
    assert describe(volume / "file")[0] == 2000, "only the link itself"


def test_the_policy_on_root_mismatch_checks_only_the_root(volume):
    apply(volume, 2000)
    os.chown(volume / "a", -1, 0)
    apply(volume, 2000, only_on_mismatch=True)
    assert describe(volume / "a")[0] == 0
    apply(volume, 3000, only_on_mismatch=True)
    assert describe(volume / "a")[0] == 3000


def test_a_file_that_is_replaced_during_the_change_is_skipped(volume, tmp_path, monkeypatch):
    """The container replaces each directory by a link to the node's files, after it was listed."""
    outside = tmp_path / "outside"
    (outside / "b").mkdir(parents=True)
    before = describe(outside), describe(outside / "b")
    listed = Directory.entries

    def entries(self):
        names = listed(self)
        if "a" in names:
            (volume / "a").rename(tmp_path / "moved")
            (volume / "a").symlink_to(outside)
        return names

    monkeypatch.setattr(Directory, "entries", entries)
    apply(volume, 2000)
    assert (describe(outside), describe(outside / "b")) == before
