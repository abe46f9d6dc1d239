"""Finds the images that a user names, and provides an archive for each.

-                  the archive on the standard input: `docker save app | kfs image load -`
app.tar            a file
app/               a directory with an OCI layout: `skopeo copy … oci:app`
app:1              an image of Docker or Podman, whichever has it
"""

import gzip
import shutil
import sys
import tarfile
from pathlib import Path

from k8sfromscratch.native_runtime.image_archive import ArchivedImage, InvalidArchive, UnnamedImage, read_images
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.shell import attempt, is_installed, run

ENGINES = ("docker", "podman")
SAVE_TIMEOUT_S = 1800
_GZIP = b"\x1f\x8b"


def find_images(names: list[str], folder: Path, architecture: str = "amd64", tag: str = "") -> list[ArchivedImage]:
    """Returns the images with these names. Writes archives to `folder`, which must exist until they are sent.

    `tag` is the name that the only image gets. Raises ProvisioningError if an image does not exist or an archive is not valid.
    """
    if tag and len(names) > 1:
        raise ProvisioningError("--tag names one image: load the others with another command")
    images: list[ArchivedImage] = []
    for number, name in enumerate(names):
        archive = folder / f"{number}.tar"
        if name == "-":
            with archive.open("wb") as stream:
                shutil.copyfileobj(sys.stdin.buffer, stream)
            images += _read(_decompress(archive, folder), tag, architecture)
        elif Path(name).is_file():
            images += _read(_decompress(Path(name), folder), tag, architecture)
        elif Path(name, "oci-layout").is_file():  # another directory can have the name of an image
            _pack_layout(Path(name), archive)
            images += _read(archive, tag, architecture)
        else:
            _save(name, archive)
            images += _read(archive, tag or name, architecture)
    return images


def _read(archive: Path, name: str, architecture: str) -> list[ArchivedImage]:
    try:
        return read_images(archive, name, architecture)
    except UnnamedImage as error:
        raise ProvisioningError(f"{error}: add a name, for example `kfs image load --tag app:1 …`") from error
    except (InvalidArchive, ValueError) as error:  # the latter for an invalid name
        raise ProvisioningError(str(error)) from error


def _pack_layout(directory: Path, archive: Path) -> None:
    try:
        with tarfile.open(archive, "w") as sink:
            for name in ("oci-layout", "index.json", "blobs"):
                sink.add(directory / name, name)
    except OSError as error:
        raise ProvisioningError(f"cannot read the OCI layout in {directory}: {error}") from error


def _save(name: str, archive: Path) -> None:
    """Saves an image of Docker or Podman."""
    problems = []
    for engine in ENGINES:
        if not is_installed(engine):
            continue
        found = attempt([engine, "image", "inspect", "--format", "{{.Id}}", name])
        if found.returncode == 0:
            run([engine, "save", "--output", archive, name], timeout_s=SAVE_TIMEOUT_S)
            return
        problems.append(f"{engine}: {found.stderr.strip()}")
    if Path(name).is_dir():
        problems.insert(0, "it is a directory without an OCI layout")
    reason = "; ".join(problems) or "neither Docker nor Podman is installed"
    raise ProvisioningError(f"{name} is neither a file nor an image on this host: {reason}")


def _decompress(archive: Path, folder: Path) -> Path:
    """Returns an uncompressed archive, because the parts are read several times and in any order."""
    with archive.open("rb") as stream:
        if stream.read(2) != _GZIP:
            return archive
    plain = folder / f"{archive.name}.plain"
    try:
        with gzip.open(archive) as source, plain.open("wb") as sink:
            shutil.copyfileobj(source, sink)
    except (EOFError, gzip.BadGzipFile) as error:
        raise ProvisioningError(f"{archive} is damaged: {error}") from error
    return plain
