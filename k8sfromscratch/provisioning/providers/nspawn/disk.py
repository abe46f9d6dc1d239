"""Gives an nspawn machine its own disk: a sparse file with a file system, which a loop device makes available.

    .lab/machines/NAME/disk.img ─► loop device ─► disk/upper, disk/work     the machine's own files
                                                  disk/containerd           /var/lib/containerd
                                                  disk/docker               /var/lib/docker

A machine that fills its disk therefore does not affect the host, and its kubelet reports the size as capacity. The file
system is mounted only in the mount namespace of the machine. The kernel unmounts it and releases the loop device when
the machine ends, even if it is killed.
"""

import os
import shutil
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.durable_files import new_file
from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, NotReady
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import run

FILE = "disk.img"
MOUNT_POINT = "disk"
DIRECTORIES = ("upper", "work", "containerd", "docker")
POLL_S = 0.05
RELEASE_TIMEOUT_S = 60
COPY_S = 300
TEMPLATES = CACHE_DIR / "disks"
"""Has a disk with the images for each size. Copying it takes a tenth of the time for copying its 6,000 files."""

# noinit_itable: the kernel would otherwise write zeros to all inode tables, although the new file contains only zeros.
# Mounts the disk $1 at $2, and runs the remaining arguments there. The data need not be durable yet: an incomplete
# machine is created again.
FILL = 'mount -o loop,noinit_itable,nobarrier "$1" "$2" || exit 3; cd "$2" && shift 2 && exec "$@"'
# Mounts the disk $1 at $2, then executes the remaining arguments.
MOUNT = 'mount -o loop,noinit_itable "$1" "$2" || exit 3; shift 2; exec "$@"'


def create(machine: Path, size_gb: int, store: Path | None) -> None:
    """Creates the disk in the machine's directory, with its directories `DIRECTORIES`. `store` is a result of
    `image_store.ensure`, and fills `containerd`.

    Raises MissingTool if this host has no loop devices.
    """
    file = machine / FILE
    point = machine / MOUNT_POINT
    point.mkdir()
    if store:
        with cache_lock(TEMPLATES.name):
            run(["cp", "--reflink=auto", _ensure_template(store, size_gb, point), file], timeout_s=COPY_S)
    else:
        format_file(file, size_gb)
    _run_inside(file, point, "cp", "--archive", *(machine / name for name in DIRECTORIES), ".")


def _ensure_template(store: Path, size_gb: int, point: Path) -> Path:
    """Removes the templates of deleted stores."""
    template = TEMPLATES / store.name / f"{size_gb}.img"
    if not template.exists():
        with new_file(template) as fresh:
            format_file(fresh, size_gb)
            _run_inside(fresh, point, "cp", "--archive", store, "containerd")
        for folder in TEMPLATES.iterdir():
            if not store.with_name(folder.name).exists():
                shutil.rmtree(folder)
    return template


def format_file(file: Path, size_gb: int) -> None:
    file.touch(mode=0o600)
    with file.open("wb") as stream:
        stream.truncate(size_gb << 30)
    run(["mkfs.ext4", "-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", file])


def _run_inside(file: Path, point: Path, *command: str | Path) -> None:
    """Runs a command in the top directory of the disk."""
    try:
        private = ("unshare", "--mount", "--propagation=private")
        run([*private, "sh", "-c", FILL, "fill", file, point, *command], timeout_s=COPY_S)
    except CommandFailed as error:
        if "ended with 3:" not in str(error):
            raise
        raise MissingTool(
            "this host cannot mount a file as a loop device, which the disks of the machines need. Set `disk_gb: 0`, so"
            f" that the machines share the host's disk: {error}"
        ) from error
    wait_released(file)


def has_disk(machine: Path) -> bool:
    """Returns whether the machine has its own disk. With `disk_gb: 0`, it has none."""
    return (machine / FILE).exists()


def is_device_of(image: Path, device: int) -> bool:
    """Returns whether the device with this number is the loop device of the disk."""
    file = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
    return file.exists() and file.read_text().strip() == str(image.resolve())


def wait_released(image: Path) -> None:
    """Waits until the kernel has unmounted a disk that is no longer used. Before that, a copy would lack data."""
    disk = str(image.resolve())
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(OSError):  # the file disappears when the device is released
            for attempt in repeat(RELEASE_TIMEOUT_S, POLL_S):
                if file.read_text().strip() != disk:
                    break
                if attempt.is_last:
                    raise NotReady(f"{disk} is still in use as /dev/{file.parents[1].name}: unmount it")


def mount_words(machine: Path) -> list[str]:
    """Returns the start of a command line that mounts the disk for the rest of the command."""
    return ["sh", "-c", MOUNT, "disk", str(machine / FILE), str(machine / MOUNT_POINT)]
