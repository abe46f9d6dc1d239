"""Finds the volumes of a backup that a restore cannot bring back. `backup create` and `backup verify` fail for them.

GNU tar packs paths of any length, but passes the whole path to the kernel when it unpacks them. The limit is therefore
that of the kernel, and a pod can exceed it with nested folders.
"""

import gzip
import os
import tarfile
import zlib
from io import BufferedIOBase
from pathlib import Path
from typing import cast

from k8sfromscratch.components.backup.archive import Manifest, name_volume

PATH_BYTES_MAX = 4075
"""Linux accepts 4,095 bytes. GNU tar 1.34 puts /proc/self/fd/N/ before a path to set its ACLs and extended attributes,
and only warns if that is too long.
"""
BLOCK_BYTES = 2**20


def list_damaged_volumes(folder: Path, manifest: Manifest) -> list[str]:
    """Returns one line for each such volume, with its claim. `folder` is an unpacked backup. Raises OSError."""
    problems = []
    for name, volume in manifest.volumes.items():
        if problem := find_archive_problem(folder / name_volume(name)):
            problems.append(f"the volume {name} of the claim {volume.claim} cannot be restored, because {problem}")
    return problems


def list_missing_volumes(manifest: Manifest) -> list[str]:
    """Returns one line for each volume that could not be read when the backup was made."""
    never_copied = {name: volume.claim for name, volume in manifest.copies.items() if volume.last is None}
    return [
        f"the volume {name} of the claim {claim} is not in the backup, because its files could not be read"
        for name, claim in (manifest.missing_volumes | never_copied).items()
    ]


def find_archive_problem(file: Path) -> str:
    """Reads the result of `Remote.download_volume`. Returns why tar could not unpack all of it, or an empty text."""
    try:
        with gzip.open(file) as stream:
            return _find_long_path(stream) or _find_unread_rest(stream)
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError, ValueError) as error:
        return f"its archive is damaged ({error})"


def _find_long_path(stream: BufferedIOBase) -> str:
    with tarfile.open(fileobj=stream, mode="r:") as tar:
        while entry := tar.next():
            path = os.fsencode(entry.name)
            if len(path) > PATH_BYTES_MAX:
                beginning = ascii(entry.name[:60])
                return (
                    f"a path in it has more than {PATH_BYTES_MAX} bytes: shorten the one that begins with {beginning}"
                )
            if entry.issparse():
                tar.offset = _find_end_of_sparse_file(entry)
            tar.members.clear()  # type: ignore[attr-defined]  # a volume can have millions of files
    return ""


def _find_end_of_sparse_file(entry: tarfile.TarInfo) -> int:
    """Returns the offset of the next header. tarfile computes a wrong one if the file has 8 GiB of data or more."""
    extents = cast("list[tuple[int, int]]", entry.sparse)
    data_bytes = sum(size_bytes for _, size_bytes in extents)
    padding_bytes = -data_bytes % tarfile.BLOCKSIZE
    return entry.offset_data + data_bytes + padding_bytes


def _find_unread_rest(stream: BufferedIOBase) -> str:
    """tarfile takes a damaged header for the end of the archive. gzip compares its checksum at the end of the stream."""
    while block := stream.read(BLOCK_BYTES):
        if block.strip(b"\0"):
            return "its archive is damaged (it has an invalid header)"
    return ""
