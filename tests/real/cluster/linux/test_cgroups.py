"""Control groups with limits in the kernel's hierarchies of version 1 or 2."""

import os
from collections.abc import Callable

import pytest

from k8sfromscratch.linux import cgroups
from k8sfromscratch.linux.cgroups import GroupLimits, list_hierarchies


@pytest.fixture
def group(needs: Callable[..., None]):
    needs(root=True)
    parent = f"/kfs-test-{os.getpid()}"
    yield f"{parent}/pod1"
    for name in (f"{parent}/pod1", parent):
        cgroups.remove_group(name)


def values(group: str, *files: str) -> list[str]:
    """Returns the content of each file, from the hierarchy that contains it."""
    return [
        (hierarchy / group[1:] / name).read_text().strip()
        for name in files
        for hierarchy in list_hierarchies()
        if (hierarchy / group[1:] / name).exists()
    ]


def test_limits_are_set_changed_and_removed(group):
    cgroups.create_group(group, GroupLimits(cpu_shares=512, pids_max=10))
    # Version 1 has shares, version 2 a weight from 1 to 10,000.
    assert values(group, "pids.max", "cpu.shares", "cpu.weight") in (["10", "512"], ["10", "20"])
    cgroups.create_group(group, GroupLimits(cpu_shares=0))
    assert values(group, "pids.max", "cpu.shares", "cpu.weight") in (["max", "2"], ["max", "1"])
    cgroups.remove_group(group)
    assert not values(group, "pids.max")


def test_empty_groups_of_containers_are_removed_with_their_pods_group(group):
    cgroups.create_group(f"{group}/sandbox", GroupLimits(cpu_shares=2))
    cgroups.remove_group(group)
    assert cgroups.find_group([group]) is None


def test_time_and_memory_are_limited(group):
    files = ("cpu.cfs_quota_us", "cpu.max", "memory.limit_in_bytes", "memory.max")
    cgroups.create_group(group, GroupLimits(512, cpu_quota_us=50_000, memory_bytes=64 << 20))
    assert values(group, *files) in (["50000", str(64 << 20)], ["50000 100000", str(64 << 20)])
    cgroups.create_group(group, GroupLimits(512))
    quota, memory = values(group, *files)
    assert quota in ("-1", "max 100000") and (memory == "max" or int(memory) > 1 << 60)


def test_version_2_enables_the_controller_in_all_groups_above(group):
    unified = next((h for h in list_hierarchies() if (h / "cgroup.controllers").exists()), None)
    controllers = (unified / "cgroup.controllers").read_text().split() if unified is not None else []
    if unified is None or not controllers:
        pytest.skip("this machine has no controller in version 2")
    directory, is_v2 = cgroups._make_directory(controllers[0], group)
    assert is_v2
    assert controllers[0] in (directory / "cgroup.controllers").read_text().split()
