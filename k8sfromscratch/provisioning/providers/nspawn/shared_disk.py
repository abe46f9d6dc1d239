"""The lab's storage for shared volumes: one more disk, as large as that of a machine, which all machines mount.

    .lab/volumes/disk.img ─► one loop device ─► .lab/volumes/disk in each machine's mount namespace ─► /mnt/volumes

All mounts of one device are one file system. With `disk_gb: 0`, there is no image, and `disk` is a plain directory.
"""

from pathlib import Path

from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.provisioning.providers.nspawn import disk

FOLDER = "volumes"
# `mount` uses the loop device that the file has already. Two at the same moment could each create one, and two file
# systems would then write to the file. So they hold a lock.
MOUNT = 'flock --close "$1" mount -o loop,noinit_itable "$1" "$2" || exit 3; shift 2; exec "$@"'


def create(folder: Path, size_gb: int) -> None:
    with new_directory(folder) as fresh:
        (fresh / disk.MOUNT_POINT).mkdir()
        if size_gb:
            disk.format_file(fresh / disk.FILE, size_gb)


def mount_words(folder: Path) -> list[str]:
    """Returns the start of a command line that mounts the disk for the rest of the command."""
    words = ["sh", "-c", MOUNT, "volumes", str(folder / disk.FILE), str(folder / disk.MOUNT_POINT)]
    return words if disk.has_disk(folder) else []
