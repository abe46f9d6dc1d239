"""Gives an nspawn machine its own disk: a sparse file with a file system, which a loop device makes available.

    .lab/machines/NAME/disk.img ─► loop device ─► disk/upper, disk/work     the machine's own files
                                                  disk/containerd           /var/lib/containerd
                                                  disk/docker               /var/lib/docker

A machine that fills its disk therefore does not affect the host, and its kubelet reports the size as capacity. The file
system is mounted only in the mount namespace of the machine. The kernel unmounts it and releases the loop device when
the machine ends, even if it is killed.
"""

import time
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, NotReady
from k8sfromscratch.provisioning.shell import run

FILE = "disk.img"
MOUNT_POINT = "disk"
RELEASE_TIMEOUT_S = 60

# noinit_itable: the kernel would otherwise write zeros to all inode tables, although the new file contains only zeros.
# Mounts the disk $1 at $2 and copies the directories $3 (upper) and $4 (containerd) to it. The data need not be durable
# yet: an incomplete machine is created again.
FILL = """
mount -o loop,noinit_itable,nobarrier "$1" "$2" || exit 3
mkdir "$2/work" "$2/docker" && cp -a "$3" "$2/upper" && cp -a "$4" "$2/containerd"
"""
# Mounts the disk $1 at $2, then executes the remaining arguments.
MOUNT = 'mount -o loop,noinit_itable "$1" "$2" || exit 3; shift 2; exec "$@"'


def create(machine: Path, size_gb: int, containerd: Path) -> None:
    """Creates the disk in the machine's directory, with the content of its directory `upper` and of `containerd`.

    Raises MissingTool if this host has no loop devices.
    """
    file = machine / FILE
    point = machine / MOUNT_POINT
    file.touch(mode=0o600)
    with file.open("wb") as stream:
        stream.truncate(size_gb << 30)
    run(["mkfs.ext4", "-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", file])
    point.mkdir()
    try:
        run(
            [
                *("unshare", "--mount", "--propagation=private"),
                *("sh", "-c", FILL, "fill", file, point, machine / "upper", containerd),
            ],
            timeout_s=300,
        )
    except CommandFailed as error:
        if "ended with 3:" not in str(error):
            raise
        raise MissingTool(
            "this host cannot mount a file as a loop device, which the disks of the machines need. Set `disk_gb: 0`, so"
            f" that the machines share the host's disk: {error}"
        ) from error


def has_disk(machine: Path) -> bool:
    """Returns whether the machine has its own disk. With `disk_gb: 0`, it has none."""
    return (machine / FILE).exists()


def wait_released(machine: Path) -> None:
    """Waits until the kernel has unmounted the disk of a stopped machine. Before that, a copy would lack data."""
    deadline_s = time.monotonic() + RELEASE_TIMEOUT_S
    disk = str((machine / FILE).resolve())
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(OSError):  # the file disappears when the device is released
            while file.read_text().strip() == disk:
                if time.monotonic() > deadline_s:
                    raise NotReady(f"{disk} is still in use as /dev/{file.parents[1].name}: unmount it")
                time.sleep(0.05)


def mount_words(machine: Path) -> list[str]:
    """Returns the start of a command line that mounts the disk for the rest of the command."""
    return ["sh", "-c", MOUNT, "disk", str(machine / FILE), str(machine / MOUNT_POINT)]
