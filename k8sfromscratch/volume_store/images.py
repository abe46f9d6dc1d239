"""The image of a volume: a file with btrfs on a loop device. btrfs can grow, shrink and take snapshots while it is in use.

    ID/disk.img                      all of its blocks are allocated
    ID/limit                         the largest size in bytes. It is written last, so an image without it is incomplete.
    ID/erased                        asks the kubelet to delete the image
    ID/copying-PURPOSE               exists as long as the snapshot for this purpose may
    ID/root/NAME                     the subvolume that pods see
    ID/root/.PURPOSE/NAME            its snapshot

The file is never smaller than its file system, also after a power failure during a resize. All functions raise OSError.
"""

import os
import shutil
import uuid
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.linux.btrfs_usage import read_taken_bytes
from k8sfromscratch.linux.durable_files import replace_file, sync_folders
from k8sfromscratch.volume_store.programs import run_program

OPTIONS = "loop,nodatacow,nodiscard,noatime"
"""Databases overwrite their files, which is slow with copy-on-write. A discard would punch holes into the image."""
RESERVING = ("ext4", "xfs", "overlay")
"""The file systems on which an allocated block can always be overwritten. Those with copy-on-write need new space."""
COPYING = "copying-"
SYSTEM_BYTES = 5 * 2**20
"""The beginning of the image, and the block group that maps the others."""


def find_obstacle(directory: Path) -> str:
    """Returns why this directory can have no images, or an empty text."""
    kind = run_program("findmnt", "--noheadings", "--output=FSTYPE", "--target", directory).split()[-1]
    if kind not in RESERVING:
        return f"{directory} is on {kind}, which cannot reserve space"
    if not Path("/dev/loop-control").exists():
        return "the machine has no loop devices"
    with suppress(OSError):  # the kernel loads its module for this attempt, also in a container
        run_program("mount", "--types=btrfs", "/dev/null", directory)
    return "" if "btrfs" in Path("/proc/filesystems").read_text().split() else "the kernel has no btrfs"


@dataclass(frozen=True)
class Image:
    folder: Path

    @classmethod
    def create(cls, parent: Path, name: str, size_bytes: int, limit_bytes: int) -> "Image":
        """Returns a mounted image with the empty subvolume `name`."""
        image = cls(parent / uuid.uuid4().hex)
        try:
            image.folder.mkdir(parents=True)
            image._allocate(size_bytes)
            # With separate space for data and metadata, a small file system is full while one of them has room.
            run_program("mkfs.btrfs", "--quiet", "--mixed", "--nodiscard", image._file)
            image.mount()
            run_program("btrfs", "subvolume", "create", image.root / name)
            (image.root / name).chmod(0o777)
            image.sync()
            image.write_limit(limit_bytes)
            sync_folders(parent)
        except OSError:
            image.erase()
            raise
        return image

    @property
    def root(self) -> Path:
        return self.folder / "root"

    @property
    def _file(self) -> Path:
        return self.folder / "disk.img"

    @property
    def is_complete(self) -> bool:
        return (self.folder / "limit").exists()

    @property
    def is_discarded(self) -> bool:
        return (self.folder / "erased").exists()

    @property
    def is_mounted(self) -> bool:
        return self.root.is_mount()

    def mount(self) -> None:
        if self.is_mounted:
            return
        self.root.mkdir(exist_ok=True)
        run_program("mount", "--types=btrfs", f"--options={OPTIONS}", self._file, self.root)
        with suppress(OSError):  # on a disk with sectors of 4 KiB, the node caches the volume's files twice
            run_program("losetup", "--direct-io=on", self._find_device())

    def unmount(self) -> None:
        """Containers with a hostPath above the image have copies of its mount. They end with the mount point."""
        if self.is_mounted:
            run_program("umount", self.root)
            self.root.rmdir()

    def sync(self) -> None:
        run_program("btrfs", "filesystem", "sync", self.root)

    def discard(self) -> None:
        """Leaves the deletion to the kubelet. This needs no privileges."""
        replace_file(self.folder / "erased", b"")

    def erase(self) -> None:
        self.unmount()
        with suppress(FileNotFoundError):
            shutil.rmtree(self.folder)

    # Sizes

    def read_limit(self) -> int:
        return int((self.folder / "limit").read_text())

    def write_limit(self, limit_bytes: int) -> None:
        replace_file(self.folder / "limit", b"%d\n" % limit_bytes)

    def measure(self) -> tuple[int, int]:
        """Returns the size of the mounted file system, and the bytes of it that are not available."""
        found = os.statvfs(self.root)
        size_bytes = found.f_blocks * found.f_frsize
        return size_bytes, min(read_taken_bytes(self.root) + SYSTEM_BYTES, size_bytes)

    def resize(self, size_bytes: int) -> None:
        """A reduction moves the blocks behind the new end, which can take minutes."""
        device = self._find_device()
        if size_bytes > self._file.stat().st_size:
            self._allocate(size_bytes)
        run_program("losetup", "--set-capacity", device)
        run_program("btrfs", "filesystem", "resize", str(size_bytes), self.root)
        if size_bytes < self._file.stat().st_size:
            self.sync()
            os.truncate(self._file, size_bytes)
            run_program("losetup", "--set-capacity", device)

    def fill_holes(self) -> None:
        """Allocates the blocks that `fstrim` or a sparse copy has released."""
        found = self._file.stat()
        if found.st_blocks * 512 < found.st_size:
            self._allocate(found.st_size)

    def _allocate(self, size_bytes: int) -> None:
        with open(self._file, "ab", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            os.posix_fallocate(file.fileno(), 0, size_bytes)
            os.fsync(file.fileno())

    def _find_device(self) -> str:
        return run_program("findmnt", "--noheadings", "--nofsroot", "--output=SOURCE", "--mountpoint", self.root)

    # Snapshots

    def list_purposes(self) -> dict[str, float]:
        """Returns the time at which each snapshot was announced."""
        return {mark.name.removeprefix(COPYING): mark.stat().st_mtime for mark in self.folder.glob(f"{COPYING}*")}

    def announce_snapshot(self, purpose: str) -> None:
        """Deletes the earlier one. From now on, the kubelet adds space for the blocks that the snapshot keeps."""
        self.drop_snapshot(purpose)
        (self.folder / f"{COPYING}{purpose}").touch()

    def take_snapshot(self, purpose: str, name: str) -> None:
        """It is `name` in the folder `locate_snapshots`."""
        folder = self.locate_snapshots(purpose)
        folder.mkdir(exist_ok=True)
        run_program("btrfs", "subvolume", "snapshot", "-r", self.root / name, folder / name)

    def locate_snapshots(self, purpose: str) -> Path:
        return self.root / f".{purpose}"

    def drop_snapshot(self, purpose: str) -> None:
        for snapshot in self.locate_snapshots(purpose).glob("*"):
            run_program("btrfs", "subvolume", "delete", "--commit-after", snapshot)
        (self.folder / f"{COPYING}{purpose}").unlink(missing_ok=True)
