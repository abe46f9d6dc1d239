"""Selects the image of virtual machines: the box that is built here, or a cloud image of Debian or Ubuntu (LAB_IMAGE).

    a file, or a URL ──checksum, qemu-img──► .cache/cloud-image/TAG.qcow2

A cloud image has its own boot loader, and cloud-init configures it (`seed.cloud_init`). For the box, QEMU starts the
kernel directly.
"""

import hashlib
import json
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from k8sfromscratch.linux.durable_files import new_file
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.downloads import download
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.plan import hide_secrets
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.pools import is_url
from k8sfromscratch.provisioning.shell import run

CONVERT_TIMEOUT_S = 600


@dataclass(frozen=True)
class VmImage:
    """Image of a virtual machine. `disk` is qcow2. If `kernel` is set, QEMU starts it directly. Otherwise the disk must
    contain a boot loader and cloud-init. `tag` identifies the content.
    """

    tag: str
    disk: Path
    kernel: Path | None = None
    initrd: Path | None = None

    @property
    def size_bytes(self) -> int:
        return inspect_disk(self.disk, "qcow2").size_bytes


@dataclass(frozen=True)
class Disk:
    format: str
    size_bytes: int
    """The size that a guest sees."""
    other_files: list[str]
    """The files of the host that the disk refers to. A guest could read them."""


def inspect_disk(file: Path, disk_format: str = "") -> Disk:
    """Raises CommandFailed if the file is missing or has another format."""
    found = json.loads(run(["qemu-img", "info", "--output=json", *(["-f", disk_format] if disk_format else []), file]))
    details = found.get("format-specific", {}).get("data", {})
    others = [found.get("backing-filename"), details.get("data-file")]
    others += [extent["filename"] for extent in details.get("extents", ()) if extent["filename"] != found["filename"]]
    return Disk(found["format"], found["virtual-size"], [*filter(None, others)])


def ensure(image: str, debian: str, checksum: str = "") -> VmImage:
    """Returns the image of a file or URL, or the box for this Debian release. Raises SpecError or CommandFailed.

    `checksum` is `ALGORITHM:DIGITS`. A URL needs it.
    """
    if not image:
        built_box = box.ensure(debian)
        return VmImage(built_box.name.rpartition("-")[2], built_box.disk, built_box.kernel, built_box.initrd)
    with _converting_errors(image):
        tag = hashlib.sha256((checksum.lower() or _identify(Path(image))).encode()).hexdigest()[:12]
        disk = CACHE_DIR / "cloud-image" / f"{tag}.qcow2"
        with cache_lock("cloud-image", CACHE_DIR):
            if not disk.exists():
                with new_file(disk) as fresh, tempfile.TemporaryDirectory(dir=disk.parent) as folder:
                    _convert(_download(image, Path(folder)) if is_url(image) else Path(image), checksum, fresh)
    return VmImage(tag, disk)


def check_file(image: str) -> None:
    """Raises SpecError if the image is a file that `ensure` would refuse. Does not read all of it for the checksum."""
    if image and not is_url(image):
        with _converting_errors(image):
            Path(image).stat()
            _read_format(Path(image))


@contextmanager
def _converting_errors(image: str) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise SpecError(hide_secrets(f"image {image}: {reason}. Check the setting `image`")) from error


def _identify(file: Path) -> str:
    status = file.stat()
    return f"{file.resolve()} {status.st_size} {status.st_mtime_ns}"


def _download(url: str, folder: Path) -> Path:
    file = folder / f"download{Path(urlsplit(url).path).suffix}"
    with file.open("wb") as output, track("Downloading the cloud image") as step:
        download(url, output, step)
    return file


def _convert(file: Path, checksum: str, target: Path) -> None:
    """Raises ValueError if the file is not the image."""
    if algorithm := checksum.partition(":")[0]:
        with file.open("rb") as stream:
            if (found := f"{algorithm}:{hashlib.file_digest(stream, algorithm).hexdigest()}") != checksum.lower():
                raise ValueError(f"it has the checksum {found}, which is not image_checksum")
    run(["qemu-img", "convert", "-f", _read_format(file), "-O", "qcow2", file, target], timeout_s=CONVERT_TIMEOUT_S)


def _read_format(file: Path) -> str:
    disk = inspect_disk(file)
    if disk.format == "raw" and file.suffix not in (".raw", ".img"):  # qemu-img accepts any file as a raw disk
        raise ValueError("unknown disk format (qemu-img reads qcow2, vmdk, …); name a raw image .raw or .img")
    if disk.other_files:
        raise ValueError(f"it needs the backing file {disk.other_files[0]}: use an image without one")
    return disk.format
