"""The check of a volume's archive accepts only what GNU tar unpacks without an error or a warning."""

import gzip
import io
import subprocess
import tarfile
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.backups.volume_archives import PATH_BYTES_MAX, find_archive_problem
from tests.support.provisioner.backups.volume_archives import OPTIONS, pack_volume


def unpack(archive: Path) -> subprocess.CompletedProcess:
    (archive.parent / "copy").mkdir()
    words = ["--extract", "--same-permissions", *OPTIONS.split(), "--directory=copy"]
    return subprocess.run(["tar", "--gzip", "--file=archive", *words], cwd=archive.parent, capture_output=True)


def test_tar_unpacks_the_longest_path_that_is_accepted(tmp_path: Path) -> None:
    archive = pack_volume(tmp_path, PATH_BYTES_MAX)
    result = unpack(archive)
    assert (find_archive_problem(archive), result.returncode, result.stderr) == ("", 0, b"")


def test_a_path_that_tar_cannot_unpack_is_found(tmp_path: Path) -> None:
    archive = pack_volume(tmp_path, 4096)
    assert "a path in it has more than 4075 bytes" in find_archive_problem(archive)
    assert unpack(archive).returncode != 0


def test_a_sparse_file_whose_size_is_in_a_pax_record_is_no_damage(tmp_path: Path) -> None:
    """GNU tar writes the record `size` if a sparse file has 8 GiB of data."""
    stored = b"1\n1048576\n3\n".ljust(512, b"\0") + b"row"
    sparse = tarfile.TarInfo("./GNUSparseFile.0/disk")
    sparse.size = len(stored)
    records = {"major": "1", "minor": "0", "name": "./disk", "realsize": str(2**20 + 3)}
    sparse.pax_headers = {f"GNU.sparse.{name}": value for name, value in records.items()} | {"size": str(len(stored))}
    following = tarfile.TarInfo("./following")
    following.size = 5000
    with tarfile.open(tmp_path / "archive", "w:gz") as tar:
        tar.addfile(sparse, io.BytesIO(stored))
        tar.addfile(following, io.BytesIO(b"other" * 1000))
    assert unpack(tmp_path / "archive").returncode == 0
    assert (tmp_path / "copy/disk").read_bytes() == bytes(2**20) + b"row"
    assert find_archive_problem(tmp_path / "archive") == ""


@pytest.mark.parametrize(
    "damage",
    [
        lambda packed: packed[:-9],
        lambda packed: packed[:-8] + bytes(4) + packed[-4:],
        lambda packed: gzip.compress(gzip.decompress(packed)[:3700]),
        lambda packed: gzip.compress(gzip.decompress(packed).replace(b"./PaxHeaders/f", b"./PaxHeaders/g")),
        lambda packed: gzip.compress(b"no archive" * 100),
    ],
    ids=["short gzip", "checksum", "short tar", "header", "other content"],
)
def test_a_damaged_archive_is_found(tmp_path: Path, damage) -> None:
    archive = pack_volume(tmp_path, 20)
    archive.write_bytes(damage(archive.read_bytes()))
    assert "damaged" in find_archive_problem(archive)
    assert unpack(archive).returncode != 0
