"""Selects the image of virtual machines: the box that is built here, or a cloud image of Debian or Ubuntu (LAB_IMAGE).

    LAB_IMAGE=debian-12-genericcloud-amd64.qcow2  ──qemu-img──► .cache/cloud-image/TAG.qcow2

A cloud image has its own boot loader, and cloud-init configures it (`seed.cloud_init`). For the box, QEMU starts the
kernel directly.
"""

import hashlib
import json
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.lab.providers.libvirt import box
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.paths import CACHE_DIR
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


def ensure(image: str, debian: str) -> VmImage:
    """Returns the image in this file, or the box for this Debian release. Raises SpecError or CommandFailed."""
    if image:
        return _convert_cloud_image(Path(image))
    built_box = box.ensure(debian)
    return VmImage(built_box.name.rpartition("-")[2], built_box.disk, built_box.kernel, built_box.initrd)


def _convert_cloud_image(file: Path) -> VmImage:
    try:
        status = file.stat()
    except OSError as error:
        raise SpecError(
            f"image {file}: {error.strerror}: set `image` to the file of a downloaded cloud image"
        ) from error
    tag = hashlib.sha256(f"{file.resolve()} {status.st_size} {status.st_mtime_ns}".encode()).hexdigest()[:12]
    disk = CACHE_DIR / "cloud-image" / f"{tag}.qcow2"
    if not disk.exists():
        described = json.loads(run(["qemu-img", "info", "--output=json", file]))
        # qemu-img accepts any file as a raw disk. An image with a backing file could read files of this host.
        if described["format"] == "raw" and file.suffix not in (".raw", ".img"):
            raise SpecError(
                f"image {file}: unknown disk format (qemu-img reads qcow2, vmdk, …); name a raw image .raw or .img"
            )
        if "backing-filename" in described:
            raise SpecError(
                f"image {file}: it needs the backing file {described['backing-filename']}: use an image without one"
            )
        disk.parent.mkdir(parents=True, exist_ok=True)
        converting = disk.with_suffix(".part")
        run(
            ["qemu-img", "convert", "-f", described["format"], "-O", "qcow2", file, converting],
            timeout_s=CONVERT_TIMEOUT_S,
        )
        converting.rename(disk)
    return VmImage(tag, disk)
