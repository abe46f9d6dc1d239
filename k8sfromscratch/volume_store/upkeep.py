"""The kubelet's work on the volumes' directory: it gives new volumes images, mounts and resizes them, and erases old ones.

Three threads call `Upkeep`. `prepare` and `grow` must not wait for a reduction or a deletion, which only `tidy` does.
All methods raise OSError.
"""

import errno
import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path

from k8sfromscratch.volume_store import deleted
from k8sfromscratch.volume_store.decisions import sizes
from k8sfromscratch.volume_store.decisions.sizes import Demand
from k8sfromscratch.volume_store.images import Image, find_obstacle
from k8sfromscratch.volume_store.store import IMAGES, INCOMING, VolumeStore
from k8sfromscratch.volume_store.users import find_freezers

log = logging.getLogger(__name__)

MOUNTED_DELETED_MAX = 16
"""The files of the newest deleted volumes stay visible. Each mount needs a loop device and some memory."""
UNLINKED_S = 600
"""An image that has had no link for this long is neither being created nor being moved."""
SNAPSHOT_S = 24 * 3600
"""An older snapshot belongs to a backup that was killed."""


class Upkeep:
    def __init__(self, store: VolumeStore, find_threshold: Callable[[int], int], *, makes_images: bool) -> None:
        """`find_threshold` returns the free bytes below which a disk of the given size has DiskPressure."""
        self._store = store
        self._find_threshold = find_threshold
        self._makes_images = makes_images
        self._lock = threading.Lock()
        """Held while images are created, mounted or enlarged, so that no space is given away twice."""
        self._shrinking: Image | None = None
        self._unlinked_since_s: dict[Image, float] = {}
        self._failures: dict[Image, str] = {}

    @cached_property
    def _obstacle(self) -> str:
        return find_obstacle(self._store.root)

    def prepare(self, name: str, claim_bytes: int) -> str:
        """Makes a volume usable at this size. Returns why a new volume stays a plain directory, or an empty text."""
        entry = self._store.root / name
        limit_bytes = sizes.find_limit(claim_bytes)
        with self._lock:
            if image := self._store.find_image(entry):
                image.mount()
                if limit_bytes > image.read_limit():
                    image.write_limit(limit_bytes)
                    self._grow()
            elif self._makes_images and self._is_new(entry):
                if self._obstacle:
                    return self._obstacle
                self._create(name, limit_bytes)
        return ""

    def _is_new(self, entry: Path) -> bool:
        is_plain = entry.is_dir() and not entry.is_symlink() and not entry.is_mount()
        return is_plain and not any(entry.iterdir()) and not find_freezers([entry.name])

    def _create(self, name: str, limit_bytes: int) -> None:
        room_bytes = self._measure_room()
        size_bytes = sizes.plan_first_size(limit_bytes, self._list_demands(), room_bytes)
        if size_bytes > room_bytes + sizes.find_margin(self._store.measure_disk()):
            raise OSError(errno.ENOSPC, "The node's disk has no room for another volume", str(self._store.root))
        self._store.replace_empty(name, Image.create(self._store.root / IMAGES, name, size_bytes, limit_bytes))

    def grow(self) -> bool:
        """Enlarges the images that need it. Returns true if some volume has less space than its claim."""
        with self._lock:
            return self._grow()

    def _grow(self) -> bool:
        demands = self._list_demands()
        planned = sizes.plan_sizes(demands, self._measure_room()) if demands else {}
        for name, demand in demands.items():
            image = Image(Path(name))
            size_bytes = planned.get(name, 0)
            if not size_bytes and image.list_purposes():
                room_bytes = self._measure_room() + sizes.find_margin(self._store.measure_disk())
                size_bytes = sizes.plan_room_for_snapshot(demand, room_bytes)
            if size_bytes > demand.size_bytes and image != self._shrinking:
                with self._reporting(image):
                    image.resize(size_bytes)
        return any(demand.size_bytes < demand.limit_bytes for demand in demands.values())

    def tidy(self, now_s: float) -> None:
        """Mounts images after a boot, and frees the space that volumes do not need."""
        links = self._store.find_links()
        found = deleted.list_deleted(self._store)
        hidden = {volume.entry for volume in found[:-MOUNTED_DELETED_MAX]}
        images = self._store.list_images()
        self._unlinked_since_s = {each: self._unlinked_since_s.get(each, now_s) for each in {*images} - {*links}}
        self._failures = {image: text for image, text in self._failures.items() if image in images}
        for image in images:
            with self._reporting(image):
                self._tidy_image(image, links.get(image), now_s, is_hidden=links.get(image) in hidden)
        if found:
            self._erase_deleted(found, now_s)
        if images:
            self._shrink()

    def _tidy_image(self, image: Image, link: Path | None, now_s: float, *, is_hidden: bool) -> None:
        if link is None:
            self._tidy_unlinked(image, now_s)
        elif is_hidden:
            image.unmount()
        else:
            with self._lock:
                image.mount()
                image.fill_holes()
            for purpose, announced_s in image.list_purposes().items():
                if announced_s + SNAPSHOT_S < now_s:
                    image.drop_snapshot(purpose)

    def _tidy_unlinked(self, image: Image, now_s: float) -> None:
        """A link can be deleted by mistake, so its image counts as a deleted volume."""
        is_abandoned = self._unlinked_since_s[image] + UNLINKED_S < now_s
        if image.is_discarded or (is_abandoned and not image.is_complete):
            image.erase()
        elif is_abandoned:
            image.mount()
            for subvolume in image.root.glob("[!.]*"):
                if not find_freezers([subvolume.name]):
                    self._store.link(deleted.describe(self._store, subvolume.name, now_s).entry, image, subvolume.name)

    def _erase_deleted(self, found: list[deleted.DeletedVolume], now_s: float) -> None:
        for volume in found:
            if volume.entry.is_dir() and not any(volume.entry.iterdir()):
                volume.erase(self._store)
        is_freeing = any(image.is_discarded and image not in self._failures for image in self._store.list_images())
        is_short = not is_freeing and sizes.find_spare(self._list_demands(), self._measure_room()) < sizes.SHORT_BYTES
        for volume in deleted.erase_expired(self._store, now_s, is_short=is_short):
            log.info("erased the deleted volume %s", volume.name)

    def _shrink(self) -> None:
        """Reduces one image in each round, because the plan is outdated afterwards."""
        with self._lock:
            demands = self._list_demands()
            planned = sizes.plan_sizes(demands, self._measure_room())
            gains = {name: demands[name].size_bytes - size_bytes for name, size_bytes in planned.items()}
            names = [name for name, gain_bytes in gains.items() if gain_bytes > 0]
            if not names:
                return
            name = max(names, key=lambda name: (Image(Path(name)) not in self._failures, gains[name]))
            self._shrinking = image = Image(Path(name))
        try:
            with self._reporting(image):
                image.resize(planned[name])
        finally:
            self._shrinking = None

    def _list_demands(self) -> dict[str, Demand]:
        """Returns those of the mounted images, by their folders."""
        demands = {}
        for image, link in self._store.find_links().items():
            with self._reporting(image):
                if image.is_mounted:
                    demands[str(image.folder)] = self._describe(image, link)
        return demands

    def _describe(self, image: Image, link: Path) -> Demand:
        size_bytes, used_bytes = image.measure()
        limit_bytes = image.read_limit()
        if link.parent.name == INCOMING:  # it keeps the room for the rest of its files
            return (
                Demand(size_bytes, size_bytes, size_bytes) if size_bytes > used_bytes * 9 // 8 else _extend(size_bytes)
            )
        if link.parent != self._store.root:
            return Demand(size_bytes, used_bytes, 0)
        if image.list_purposes() and used_bytes > limit_bytes * 3 // 4:  # for the blocks that only the snapshot keeps
            limit_bytes = sizes.find_limit(limit_bytes * 5 // 4)
        return Demand(size_bytes, used_bytes, limit_bytes)

    def _measure_room(self) -> int:
        disk_bytes = self._store.measure_disk()
        threshold_bytes = 0 if self._store.root.is_mount() else self._find_threshold(disk_bytes)  # a disk of its own
        return self._store.measure_free() - sizes.find_reserve(threshold_bytes, disk_bytes)

    @contextmanager
    def _reporting(self, image: Image) -> Iterator[None]:
        """One damaged image must not stop the work on the others."""
        try:
            yield
        except (OSError, ValueError) as error:
            if self._failures.get(image) != str(error):
                log.warning("the image %s: %s", image.folder, error)
            self._failures[image] = str(error)


def _extend(size_bytes: int) -> Demand:
    return Demand(size_bytes, size_bytes, sizes.find_room_for_copy(size_bytes))
