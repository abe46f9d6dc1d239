"""The file of an exported snapshot: a ZIP archive whose large members are compressed with Zstandard.

    snapshot.json     the description
    state/…           keys, certificates and kubeconfig
    parts/NAME.zst    the machines, as their provider exports them

ZIP accepts members whose size is not known in advance, and has a checksum for each.
"""

import zipfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath

import zstandard

from k8sfromscratch.linux.durable_files import open_replacement
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.snapshots.catalog import (
    DESCRIPTION,
    STATE,
    Description,
    Snapshot,
    parse_description,
)

PARTS = "parts"
SUFFIX = ".zst"
CHUNK_BYTES = 1 << 20
WINDOW_LOG = 29
"""The compression finds repetitions within 512 MB, because all machines contain the same images."""
SMALL_FILE_BYTES_MAX = 16 << 20
"""Limit of members that are read into memory."""


def write(file: Path, snapshot: Snapshot, parts: Iterable[tuple[str, Iterable[bytes]]]) -> None:
    """Creates or replaces the file, which only its owner can read. It has another name until it is complete."""
    settings = zstandard.ZstdCompressionParameters.from_level(1, window_log=WINDOW_LOG, enable_ldm=True)
    draft = file.with_name(f".{file.name}.new")
    with open_replacement(file, 0o600, draft=draft) as stream, zipfile.ZipFile(stream, "w") as archive:
        for path in (snapshot.directory / DESCRIPTION, *sorted((snapshot.directory / STATE).rglob("*"))):
            if path.is_file():
                archive.writestr(str(path.relative_to(snapshot.directory)), path.read_bytes())
        for name, chunks in parts:
            compressor = zstandard.ZstdCompressor(compression_params=settings).compressobj()
            with archive.open(f"{PARTS}/{name}{SUFFIX}", "w", force_zip64=True) as member:
                member.writelines(compressor.compress(chunk) for chunk in chunks)
                member.write(compressor.flush())


def read_description(file: Path) -> Description:
    """Raises ProvisioningError if the file is no exported snapshot."""
    with _open(file) as archive:
        return parse_description(_read_small(archive, DESCRIPTION), file)


def extract(file: Path, directory: Path, import_part: Callable[[str, Iterable[bytes]], None]) -> None:
    """Writes the state to the snapshot's directory, and passes on each part. Raises ProvisioningError if the file is damaged."""
    with _open(file) as archive:
        for name in archive.namelist():
            path = PurePosixPath(name)
            if path.parent.name == PARTS and len(path.parts) == 2 and path.suffix == SUFFIX:
                import_part(path.stem, _decompress(archive, name))
            elif path.parts[:1] == (STATE,) and ".." not in path.parts:
                (directory / path).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                (directory / path).touch(mode=0o600)
                (directory / path).write_bytes(_read_small(archive, name))
            elif name != DESCRIPTION:
                raise zipfile.BadZipFile(f"unknown member {name!r}")


@contextmanager
def _open(file: Path) -> Iterator[zipfile.ZipFile]:
    try:
        with zipfile.ZipFile(file) as archive:
            yield archive
    except (zipfile.BadZipFile, zstandard.ZstdError, EOFError, NotImplementedError) as error:
        raise ProvisioningError(
            f"{file} is not a complete file of `kfs cluster snapshot export` ({error}): copy or export it again",
            code=Code.SNAPSHOT_DAMAGED,
        ) from error


def _read_small(archive: zipfile.ZipFile, name: str) -> bytes:
    if name not in archive.namelist() or archive.getinfo(name).file_size > SMALL_FILE_BYTES_MAX:
        raise zipfile.BadZipFile(f"{name} is missing or too large")
    return archive.read(name)


def _decompress(archive: zipfile.ZipFile, name: str) -> Iterator[bytes]:
    with archive.open(name) as member:
        decompressor = zstandard.ZstdDecompressor(max_window_size=1 << WINDOW_LOG)
        yield from decompressor.read_to_iter(member, CHUNK_BYTES, CHUNK_BYTES)
        member.read()  # the checksum is compared at the end of the member
