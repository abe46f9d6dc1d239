"""Unpacking of image layers: removals, attributes, and archives that try to leave their directory."""

import gzip
import io
import os
import stat
import tarfile
from pathlib import Path

import pytest

from k8sfromscratch.native_runtime.layers import InvalidLayer, unpack_layer
from tests.support.cluster.native_runtime.layers import digest, entry, pack


@pytest.fixture(autouse=True)
def _root(needs) -> None:
    needs(root=True)


def link(name: str, target: str, kind: bytes = tarfile.SYMTYPE) -> tuple[tarfile.TarInfo, bytes]:
    return entry(name, b"", type=kind, linkname=target)


def unpack(target: Path, *entries: tuple[tarfile.TarInfo, bytes], lower: tuple[Path, ...] = ()) -> Path:
    archive = pack(*entries)
    unpack_layer(io.BytesIO(archive), target, digest(archive), lower)
    return target


def test_files_keep_their_owner_mode_time_and_attributes(tmp_path: Path) -> None:
    layer = unpack(
        tmp_path / "layer",
        entry("opt", uid=7, mtime=1000),
        entry("./opt/tool", b"x", uid=5, gid=6, mode=0o4755, mtime=2000, pax_headers={"SCHILY.xattr.user.a": "b"}),
        link("opt/same", "opt/tool", tarfile.LNKTYPE),
        link("opt/absolute", "/etc/passwd"),
        entry("opt/pipe", b"", type=tarfile.FIFOTYPE),
    )
    status = (layer / "opt/tool").stat()
    assert (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode), status.st_mtime) == (5, 6, 0o4755, 2000)
    assert os.getxattr(layer / "opt/tool", "user.a") == b"b"
    assert (layer / "opt/same").stat().st_ino == status.st_ino
    assert (layer / "opt/absolute").readlink() == Path("/etc/passwd")
    assert stat.S_ISFIFO((layer / "opt/pipe").stat().st_mode)
    assert ((layer / "opt").stat().st_uid, (layer / "opt").stat().st_mtime) == (7, 1000)


def test_removed_files_are_marked_for_overlayfs(tmp_path: Path) -> None:
    layer = unpack(tmp_path / "layer", entry("etc/.wh.motd", b""), entry("var/.wh..wh..opq", b""))
    status = (layer / "etc/motd").lstat()
    assert (stat.S_ISCHR(status.st_mode), status.st_rdev) == (True, 0)
    assert os.getxattr(layer / "var", "trusted.overlay.opaque") == b"y"


def test_a_directory_that_the_archive_lacks_keeps_its_mode(tmp_path: Path) -> None:
    base = unpack(tmp_path / "base", entry("tmp", mode=0o1777, uid=3))
    layer = unpack(tmp_path / "layer", entry("tmp/file", b"x"), lower=(base,))
    status = (layer / "tmp").stat()
    assert (stat.S_IMODE(status.st_mode), status.st_uid) == (0o1777, 3)


@pytest.mark.parametrize(
    "entries",
    [
        (entry("../outside/new", b"x"),),
        (entry("a/../../outside/new", b"x"),),
        (link("exit", "../outside"), entry("exit/new", b"x")),
        (link("exit", "/"), entry("exit/tmp/new", b"x")),
        (link("exit", "../outside"), entry("exit/.wh.file", b"")),
        (link("exit", "../outside"), entry("exit/.wh..wh..opq", b"")),
        (link("same", "../outside/file", tarfile.LNKTYPE),),
        (link("exit", "../outside"), link("same", "exit/file", tarfile.LNKTYPE)),
        (entry(".wh...", b""),),
    ],
)
def test_no_archive_leaves_its_directory(tmp_path: Path, entries) -> None:
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside" / "file").write_text("outside")
    with pytest.raises(InvalidLayer):
        unpack(tmp_path / "layer", *entries)
    assert os.listdir(tmp_path / "outside") == ["file"]
    assert (tmp_path / "outside" / "file").stat().st_nlink == 1


def test_a_file_replaces_a_link_instead_of_following_it(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("outside")
    layer = unpack(tmp_path / "layer", link("name", "../file"), entry("name", b"new"))
    assert ((tmp_path / "file").read_text(), (layer / "name").read_text()) == ("outside", "new")


def test_damaged_archives_are_rejected(tmp_path: Path) -> None:
    archive = pack(entry("file", os.urandom(100_000)))
    compressed = gzip.compress(archive)
    unpack_layer(io.BytesIO(compressed), tmp_path / "good", digest(archive), ())
    with pytest.raises(InvalidLayer, match="does not match its digest"):
        unpack_layer(io.BytesIO(compressed), tmp_path / "other", digest(b""), ())
    for number, damaged in enumerate((compressed[:50_000], compressed[:50_000] + b"\0" * 50_000, b"\x28\xb5\x2f\xfd")):
        with pytest.raises(InvalidLayer):
            unpack_layer(io.BytesIO(damaged), tmp_path / str(number), digest(archive), ())


def test_a_layer_sets_no_attributes_of_overlayfs(tmp_path: Path) -> None:
    layer = unpack(tmp_path / "layer", entry("opt", pax_headers={"SCHILY.xattr.trusted.overlay.redirect": "/other"}))
    assert "trusted.overlay.redirect" not in os.listxattr(layer / "opt")


def test_a_directory_that_becomes_a_link_is_an_error_of_the_layer(tmp_path: Path) -> None:
    with pytest.raises(InvalidLayer):
        unpack(tmp_path / "layer", entry("opt"), link("opt", "other"))
