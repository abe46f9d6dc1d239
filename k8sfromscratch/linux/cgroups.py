"""Control groups (cgroups): lists the hierarchies of this machine, and creates groups with resource limits.

Version 1 has one hierarchy for each controller (`/sys/fs/cgroup/pids`). Version 2 has one for all (`/sys/fs/cgroup`). A
machine can have both at once, but each controller belongs to only one of them. A group is identified by its absolute
path in the hierarchy, such as `/kubepods/pod1`. The functions require root and raise OSError.
"""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from k8sfromscratch.linux.kernel_tables import read_mounts

CPU_PERIOD_US = 100_000
_UNLIMITED_V1 = 1 << 62
"""Version 1 returns a number near 2⁶³ for a group without a memory limit."""
_WEIGHT_MAX, _SHARES_MIN, _SHARES_MAX = 10_000, 2, 262_144


@dataclass(frozen=True, slots=True)
class GroupLimits:
    """Limits of a group. `cpu_shares` has the unit of version 1. Of the other fields, 0 means no limit.

    `cpu_quota_us` is the processor time in each period of `CPU_PERIOD_US`.
    """

    cpu_shares: int
    pids_max: int = 0
    cpu_quota_us: int = 0
    memory_bytes: int = 0

    def cover(self, other: "GroupLimits") -> "GroupLimits":
        """Returns these limits with the larger quota and memory of both.

        The kernel rejects a group whose limits are smaller than those of a group in it. So a parent gets larger limits
        before its children, and smaller ones after them.
        """
        return replace(
            self,
            cpu_quota_us=_find_larger(self.cpu_quota_us, other.cpu_quota_us),
            memory_bytes=_find_larger(self.memory_bytes, other.memory_bytes),
        )


def _find_larger(limit: int, other: int) -> int:
    return max(limit, other) if limit and other else 0


def list_hierarchies() -> list[Path]:
    """Returns the mount points of all hierarchies: `/sys/fs/cgroup/memory`, …, or only `/sys/fs/cgroup` for
    version 2.
    """
    return [Path(mount_point) for mount_point, _, _ in _list_mounts()]


def list_controllers() -> dict[str, tuple[Path, bool]]:
    """Returns the hierarchy of each controller, and whether it has version 2."""
    found: dict[str, tuple[Path, bool]] = {}
    for mount_point, kind, options in _list_mounts():
        hierarchy, is_v2 = Path(mount_point), kind == "cgroup2"
        names = (hierarchy / "cgroup.controllers").read_text().split() if is_v2 else options
        found |= dict.fromkeys(names, (hierarchy, is_v2))
    return found


def create_group(group: str, limits: GroupLimits) -> None:
    """Creates the group, or changes its limits."""
    shares, weight = min(max(limits.cpu_shares, _SHARES_MIN), _SHARES_MAX), compute_weight(limits.cpu_shares)
    cpu, is_v2 = _make_directory("cpu", group)
    (cpu / ("cpu.weight" if is_v2 else "cpu.shares")).write_text(str(weight if is_v2 else shares))
    if is_v2:
        (cpu / "cpu.max").write_text(f"{limits.cpu_quota_us or 'max'} {CPU_PERIOD_US}")
    else:
        (cpu / "cpu.cfs_period_us").write_text(str(CPU_PERIOD_US))
        (cpu / "cpu.cfs_quota_us").write_text(str(limits.cpu_quota_us or -1))
    limit_memory(group, limits.memory_bytes)
    _forbid_swap(group)
    pids, _ = _make_directory("pids", group)
    (pids / "pids.max").write_text(str(limits.pids_max or "max"))


def compute_weight(cpu_shares: int) -> int:
    """Converts the processor shares of version 1 to the weight of version 2."""
    shares = min(max(cpu_shares, _SHARES_MIN), _SHARES_MAX)
    return 1 + (shares - _SHARES_MIN) * (_WEIGHT_MAX - 1) // (_SHARES_MAX - _SHARES_MIN)


def limit_memory(group: str, limit_bytes: int) -> None:
    """Sets the memory limit of the group, which is created if it does not exist. 0 means no limit."""
    memory, is_v2 = _make_directory("memory", group)
    (memory / ("memory.max" if is_v2 else "memory.limit_in_bytes")).write_text(
        str(limit_bytes or ("max" if is_v2 else -1))
    )


def _forbid_swap(group: str) -> None:
    """Keeps the memory of the group and of new groups below it out of the swap space, so that its limit is real.

    The file is missing if the kernel does not account swap.
    """
    memory, is_v2 = _make_directory("memory", group)
    file = memory / ("memory.swap.max" if is_v2 else "memory.swappiness")
    if file.exists():
        file.write_text("0")


def read_memory_limit(group: str = "") -> int:
    """Returns the memory limit of a group in bytes, or 0 without a limit.

    By default, this is the limit of the hierarchy's root: that of the container in which this process runs. A machine's
    own root has none.
    """
    found = list_controllers().get("memory")
    if found is None:
        return 0
    hierarchy, is_v2 = found
    file = hierarchy / group.lstrip("/") / ("memory.max" if is_v2 else "memory.limit_in_bytes")
    text = file.read_text().strip() if file.exists() else "max"
    return 0 if text == "max" or int(text) >= _UNLIMITED_V1 else int(text)


def find_group(groups: Sequence[str]) -> str | None:
    """Returns the first of these groups that exists, or None."""
    found = list_controllers().get("memory")
    return None if found is None else next((g for g in groups if (found[0] / g.lstrip("/")).is_dir()), None)


def remove_group(group: str) -> None:
    """Removes the group and those in it from all hierarchies. Raises OSError if one still contains a process.

    containerd 1.6.20 can leave the empty group of a sandbox whose creation was canceled.
    """
    for hierarchy in list_hierarchies():
        for directory, _, _ in os.walk(hierarchy / group.lstrip("/"), topdown=False):
            Path(directory).rmdir()


def _make_directory(controller: str, group: str) -> tuple[Path, bool]:
    """Creates the group for one controller. Returns its directory, and whether its hierarchy has version 2."""
    found = list_controllers().get(controller)
    if found is None:
        raise OSError(f"no cgroup hierarchy has the controller {controller}")
    hierarchy, is_v2 = found
    if is_v2:
        return _make_v2(controller, hierarchy, group), True
    directory = hierarchy / group.lstrip("/")
    directory.mkdir(parents=True, exist_ok=True)
    return directory, False


def _make_v2(controller: str, hierarchy: Path, group: str) -> Path:
    """Creates the group. Enables the controller in all groups above it, which version 2 requires."""
    directory = hierarchy
    for part in group.strip("/").split("/"):
        subtree_control = directory / "cgroup.subtree_control"
        if controller not in subtree_control.read_text().split():
            subtree_control.write_text(f"+{controller}")
        directory /= part
        directory.mkdir(exist_ok=True)
    return directory


@cache
def _list_mounts() -> list[tuple[str, str, list[str]]]:
    """Returns the mount point, version and options of each hierarchy.

    They are mounted when the machine boots, so this reads them once. The table of mounts grows with each pod.
    """
    return [(mount.point, mount.kind, mount.options) for mount in read_mounts() if mount.kind in ("cgroup", "cgroup2")]
