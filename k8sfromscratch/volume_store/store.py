"""Finds and changes the entries of the volumes' directory. All methods raise OSError."""

import ctypes
import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.durable_files import draft_file, sync_file_system, sync_folders
from k8sfromscratch.volume_store.decisions import sizes
from k8sfromscratch.volume_store.images import Image

IMAGES = ".images"
INCOMING = ".incoming"
_NODE_FOLDERS = ("/var/lib/kubelet", "/var/lib/containerd", "/var/lib/docker")
_AT_FDCWD = -100
_RENAME_EXCHANGE = 2


@dataclass(frozen=True)
class VolumeStore:
    root: Path

    def find_image(self, entry: Path) -> Image | None:
        """Returns None if the entry is a plain directory, a user's link to one, or missing."""
        folder = entry.readlink().parent.parent if entry.is_symlink() else None
        return Image(folder) if folder and folder.parent == self.root / IMAGES else None

    def list_images(self) -> list[Image]:
        return [Image(folder) for folder in (self.root / IMAGES).glob("*")]

    def find_links(self) -> dict[Image, Path]:
        """Returns the entry of each image. A link that another process moves meanwhile can be missing."""
        folders = [self.root, *(folder for folder in self.root.glob(".*") if folder.name != IMAGES)]
        found = {}
        for entry in (entry for folder in reversed(folders) for entry in folder.glob("*")):
            with suppress(FileNotFoundError):
                if image := self.find_image(entry):
                    found[image] = entry
        return found

    def link(self, entry: Path, image: Image, name: str) -> None:
        entry.parent.mkdir(mode=0o700, exist_ok=True)
        with draft_file(entry) as draft:
            draft.symlink_to(image.root / name)
        sync_folders(entry.parent)

    def move(self, entry: Path, target: Path) -> None:
        target.parent.mkdir(mode=0o700, exist_ok=True)
        entry.rename(target)
        sync_folders(entry.parent, target.parent, self.root)

    def rename(self, entry: Path, target: Path) -> None:
        """Moves a volume, and gives its subvolume the new name. After an interruption, its image counts as deleted."""
        image = self.find_image(entry)
        if image is None:
            self.move(entry, target)
            return
        image.mount()
        subvolume = entry.readlink()
        entry.unlink()
        subvolume.rename(image.root / target.name)
        image.sync()
        self.link(target, image, target.name)

    def erase(self, entry: Path) -> None:
        """Deletes a volume's files. The kubelet frees the space of an image a moment later."""
        if (image := self.find_image(entry)) and image.folder.exists():
            image.discard()
        with suppress(FileNotFoundError), Directory.at(entry.parent) as parent:
            parent.delete(entry.name)

    def replace_empty(self, name: str, image: Image) -> None:
        """Replaces an empty directory with a link. The volume exists at each moment, and keeps its owner and mode."""
        entry = self.root / name
        found = entry.stat()
        os.chown(image.root / name, found.st_uid, found.st_gid)
        (image.root / name).chmod(found.st_mode)
        image.sync()
        draft = image.folder / "link"
        self.link(draft, image, name)
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.renameat2(_AT_FDCWD, bytes(draft), _AT_FDCWD, bytes(entry), _RENAME_EXCHANGE):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(entry))
        sync_folders(self.root, image.folder)
        draft.rmdir()

    def create_incoming(self, name: str, claim_bytes: int, used_bytes: int, *, subvolume: str = "") -> Image:
        """Creates the hidden entry for a copy, with an image that holds its files even if they exceed the claim."""
        size_bytes = sizes.find_room_for_copy(used_bytes)
        if size_bytes > self.measure_free():
            raise OSError(errno.ENOSPC, f"the copy needs {size_bytes // sizes.MIB} MiB", str(self.root))
        limit_bytes = sizes.find_limit(claim_bytes) if used_bytes < claim_bytes else size_bytes
        image = Image.create(self.root / IMAGES, subvolume or name, size_bytes, limit_bytes)
        self.link(self.root / INCOMING / f".{name}", image, name)
        return image

    @contextmanager
    def receive(self, name: str, source: str, claim_bytes: int, used_bytes: int, *, is_sized: bool) -> Iterator[Path]:
        """Provides a folder in which the block writes the directory `source`. That becomes the incoming copy of `name`."""
        complete = self.root / INCOMING / name
        hidden = complete.with_name(f".{name}")
        complete.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.root.chmod(0o700)
        self.erase(complete)
        self.erase(hidden)
        try:
            if is_sized:
                image = self.create_incoming(name, claim_bytes, used_bytes, subvolume=source)
                yield image.root
                (image.root / source).rename(image.root / name)
                image.sync()
                self.move(hidden, complete)
            else:
                hidden.mkdir()
                yield hidden
                sync_file_system(hidden)
                self.move(hidden / source, complete)
        finally:
            self.erase(hidden)

    def measure_free(self) -> int:
        found = os.statvfs(self.root)
        return found.f_bavail * found.f_frsize

    def measure_disk(self) -> int:
        found = os.statvfs(self.root)
        return found.f_blocks * found.f_frsize


def measure_room(folder: Path) -> int:
    """Returns the free bytes of a folder's disk above the reserve for the kubelet's default thresholds."""
    found = os.statvfs(folder)
    disk_bytes = found.f_blocks * found.f_frsize
    is_shared = folder.stat().st_dev in (os.stat(path).st_dev for path in _NODE_FOLDERS if os.path.exists(path))
    threshold_bytes = int(disk_bytes * sizes.DEFAULT_THRESHOLD) if is_shared else 0
    return found.f_bavail * found.f_frsize - sizes.find_reserve(threshold_bytes, disk_bytes)
