"""Decides how large the image of each volume is.

An image has all of its blocks on the disk, so a full disk cannot damage it. Claims can exceed the disk, and therefore
an image begins below its limit and grows with its data:

    disk   │ other files │ data of volumes │ free in images │ free │ reserve │
                                           └─────── spare ─────────┘

The images share half of the spare space. The other half stays free for container images and for new volumes. As the data
grow, both halves shrink, until the writers get ENOSPC. The reserve keeps the node out of DiskPressure.

The reserve is the kubelet's eviction threshold and 5 % more.

- A volume takes at least 32 MiB of the disk, and 256 MiB once it has been resized. Without that room, its pod does not
  start.
- One `fallocate` beyond the present size of an overcommitted volume fails.
- During a backup, a volume that is nearly full gets a quarter more, for the blocks that its snapshot keeps.
"""

from collections.abc import Mapping
from typing import NamedTuple

MIB = 2**20
FIRST_BYTES_MIN = 32 * MIB
"""The smallest new image."""
RESIZED_BYTES_MIN = 256 * MIB
"""btrfs resizes to no smaller size."""
OVERHEAD_BYTES = 24 * MIB
"""What an empty file system needs for itself."""
KEPT_FREE_BYTES = 256 * MIB
"""A volume in use never shrinks below this free space, so that a neighbor that fills the disk does not stop it at once."""
STEP_BYTES = 32 * MIB
"""A smaller change is not worth a resize, unless the image reaches its limit with it."""
SNAPSHOT_BYTES = 16 * MIB
"""A snapshot can fail with less free space."""
DEFAULT_THRESHOLD = 0.15
"""With a smaller share of its disk free, a kubelet with the default flags reports DiskPressure."""
SHORT_BYTES = 1024 * MIB
"""With less spare space, the node erases its deleted volumes."""


class Demand(NamedTuple):
    """One image. `limit_bytes` is the size at which it holds what its claim requests."""

    size_bytes: int
    used_bytes: int
    limit_bytes: int
    kept_free_bytes: int = KEPT_FREE_BYTES

    @property
    def free_bytes(self) -> int:
        return self.size_bytes - self.used_bytes

    @property
    def wanted_bytes(self) -> int:
        return max(self.limit_bytes - self.used_bytes, 0)


def find_limit(content_bytes: int) -> int:
    """Returns the size of an image that holds this content in large files."""
    return _round_up(max(content_bytes + content_bytes // 50 + OVERHEAD_BYTES, FIRST_BYTES_MIN))


def find_room_for_copy(used_bytes: int) -> int:
    """Returns the size of an image for files that take `used_bytes` elsewhere, and for their changes during a move."""
    return find_limit(used_bytes + used_bytes // 8 + 64 * MIB)


def find_reserve(threshold_bytes: int, disk_bytes: int) -> int:
    """Returns the space that volumes and backups leave free. `threshold_bytes` is that of DiskPressure."""
    return threshold_bytes + disk_bytes // 20


def find_margin(disk_bytes: int) -> int:
    """Returns the part of the reserve that a full disk still gives to a new volume or to a snapshot."""
    return disk_bytes // 50


def has_room_for_snapshot(size_bytes: int, used_bytes: int) -> bool:
    return size_bytes - used_bytes >= min(SNAPSHOT_BYTES, size_bytes // 8)


def plan_room_for_snapshot(demand: Demand, room_bytes: int) -> int:
    """Returns the new size of an image that is too full for a snapshot, or 0."""
    size_bytes = max(_round_up(demand.used_bytes + SNAPSHOT_BYTES * 3 // 2), RESIZED_BYTES_MIN)
    fits = size_bytes <= min(demand.size_bytes + room_bytes, max(demand.limit_bytes, RESIZED_BYTES_MIN))
    return size_bytes if fits and not has_room_for_snapshot(demand.size_bytes, demand.used_bytes) else 0


def find_spare(demands: Mapping[str, Demand], room_bytes: int) -> int:
    """`room_bytes` is the disk's free space above the reserve, and can be negative."""
    return room_bytes + sum(demand.free_bytes for demand in demands.values())


def share_free_space(demands: Mapping[str, Demand], room_bytes: int) -> dict[str, int]:
    """Returns the free bytes that each image should have. Those that want more than an equal share get that share."""
    spare_bytes = max(find_spare(demands, room_bytes), 0)
    left_bytes = max(spare_bytes // 2, min(spare_bytes, 2 * KEPT_FREE_BYTES))
    shares = {}
    for index, name in enumerate(sorted(demands, key=lambda name: demands[name].wanted_bytes)):
        shares[name] = min(demands[name].wanted_bytes, left_bytes // (len(demands) - index))
        left_bytes -= shares[name]
    return shares


def plan_first_size(limit_bytes: int, others: Mapping[str, Demand], room_bytes: int) -> int:
    """Returns the size of a new, empty image."""
    shares = share_free_space({**others, "": Demand(0, 0, limit_bytes)}, room_bytes)
    return _round_up(max(min(shares[""], room_bytes), FIRST_BYTES_MIN))


def plan_sizes(demands: Mapping[str, Demand], room_bytes: int) -> dict[str, int]:
    """Returns the new size of each image that must change. Together, they grow by at most `room_bytes`."""
    shares = share_free_space(demands, room_bytes)
    sizes = {}
    for name in sorted(demands, key=lambda name: demands[name].free_bytes):
        demand = demands[name]
        if size_bytes := _plan_growth(demand, shares[name], room_bytes):
            room_bytes -= size_bytes - demand.size_bytes
            sizes[name] = size_bytes
        elif size_bytes := _plan_reduction(demand, shares[name]):
            sizes[name] = size_bytes
    return sizes


def _plan_growth(demand: Demand, share_bytes: int, room_bytes: int) -> int:
    """Returns 0 if the image does not grow."""
    largest_bytes = _round_down(demand.size_bytes + room_bytes)
    size_bytes = min(_round_up(demand.used_bytes + share_bytes), demand.limit_bytes, largest_bytes)
    is_low = demand.free_bytes < share_bytes * 3 // 4 and size_bytes >= demand.size_bytes + STEP_BYTES
    if size_bytes <= demand.size_bytes or not (is_low or size_bytes == demand.limit_bytes):
        return 0
    size_bytes = max(size_bytes, RESIZED_BYTES_MIN)
    return size_bytes if size_bytes <= largest_bytes else 0


def _plan_reduction(demand: Demand, share_bytes: int) -> int:
    """Returns 0 if the image does not shrink. It needs some free space to move its blocks."""
    free_bytes = max(share_bytes, min(demand.kept_free_bytes, demand.wanted_bytes), STEP_BYTES)
    size_bytes = max(_round_up(demand.used_bytes + free_bytes), RESIZED_BYTES_MIN)
    is_wasteful = demand.free_bytes > free_bytes * 3 // 2 or demand.size_bytes > demand.limit_bytes
    return size_bytes if is_wasteful and size_bytes + STEP_BYTES <= demand.size_bytes else 0


def _round_up(size_bytes: int) -> int:
    return -(-size_bytes // MIB) * MIB


def _round_down(size_bytes: int) -> int:
    return size_bytes // MIB * MIB
