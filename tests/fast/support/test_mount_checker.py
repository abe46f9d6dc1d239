"""The checker for volumes that are mounted on two machines."""

from tests.support.checks.mount_checker import MountChecker

POD_1, POD_2 = ("v", "/pods/1"), ("v", "/pods/2")


def check(*readings: tuple[str, set[tuple[str, str]]]) -> list[str]:
    checker = MountChecker()
    for machine, mounts in readings:
        checker.add(machine, mounts)
    return checker.overlaps


def test_a_volume_may_move_between_two_readings() -> None:
    assert check(("a", {POD_1}), ("b", {POD_2}), ("a", set()), ("b", {POD_2})) == []
    assert check(("a", {POD_1}), ("b", {POD_2}), ("b", {POD_2})) == [], "a was powered off"


def test_a_volume_on_two_machines_is_found() -> None:
    assert check(("a", {POD_1}), ("b", {POD_2}), ("a", {POD_1})) == ["v was mounted on a and b"]
