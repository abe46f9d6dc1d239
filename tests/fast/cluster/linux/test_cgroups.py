"""The limits of a parent cgroup while those of its children change."""

from k8sfromscratch.linux.cgroups import GroupLimits


def test_a_parent_covers_the_old_and_the_new_limits_of_its_children() -> None:
    small, large = GroupLimits(1, 9, 10, 100), GroupLimits(2, 9, 20, 50)
    assert small.cover(large) == GroupLimits(1, 9, 20, 100)
    assert small.cover(GroupLimits(2)) == GroupLimits(1, 9, 0, 0)
