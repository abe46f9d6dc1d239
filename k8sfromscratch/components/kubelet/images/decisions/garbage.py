"""Selects the unused images that the kubelet deletes if the disk is almost full.

An image is in use if a container was created from it, or a pod of the node refers to it. The image that was unused for
the longest time is deleted first. Images that the node has had only for a short time stay: a pod may be about to use
them.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace
from datetime import datetime, timedelta

from k8sfromscratch.common.records import record

_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")


@record
class GarbageLimits:
    """If `high_percent` of the disk are used, images are deleted until only `low_percent` are. 100 disables this."""

    high_percent: int = 85
    low_percent: int = 80
    age_min_s: float = 120.0


@record
class UnusedImage:
    id: str
    size_bytes: int
    found_at: datetime
    used_at: datetime | None = None


class ImageGarbage:
    """Remembers since when the node has each image, and when it was last used."""

    def __init__(self, limits: GarbageLimits) -> None:
        self._limits = limits
        self._images: dict[str, UnusedImage] = {}
        self._used: frozenset[str] = frozenset()

    def observe(self, images: Iterable[tuple[str, int]], used: Collection[str], now: datetime) -> None:
        """Updates the records. `images` contains the id and size in bytes of each image, `used` ids."""
        known, self._images, self._used = self._images, {}, frozenset(used)
        for image_id, size_bytes in images:
            found = known.get(image_id) or UnusedImage(image_id, size_bytes, now)
            self._images[image_id] = replace(found, used_at=now) if image_id in self._used else found

    def list_unused(self, now: datetime) -> list[UnusedImage]:
        """Returns the images that can be deleted, in this order."""
        age_min = timedelta(seconds=self._limits.age_min_s)
        unused = [i for i in self._images.values() if i.id not in self._used and now - i.found_at >= age_min]
        return sorted(unused, key=lambda image: (image.used_at is not None, image.used_at or now, image.found_at))

    def find_excess_bytes(self, available: int, capacity: int) -> int:
        """Returns how many bytes must be freed on the disk of the images, or 0 if less than `high_percent` are used."""
        if capacity <= 0 or self._limits.high_percent >= 100:
            return 0
        if 100 - available * 100 // capacity < self._limits.high_percent:
            return 0
        return max(capacity * (100 - self._limits.low_percent) // 100 - available, 0)


def describe_failure(available: int, capacity: int, freed_bytes: int) -> str:
    """Returns the message of the event for a disk that stays full."""
    size, unit = float(capacity), 0
    while size >= 1024 and unit < len(_UNITS) - 1:
        size, unit = size / 1024, unit + 1
    shown = f"{size:.1f} {_UNITS[unit]}" if unit else f"{capacity} B"
    return (
        f"Insufficient free disk space on the node's image filesystem ({100 - available * 100 // capacity}% of"
        f" {shown} used). Failed to free sufficient space by deleting unused images (freed {freed_bytes} bytes)."
        " Investigate disk usage, as it could be used by active images, logs, volumes, or other data."
    )
