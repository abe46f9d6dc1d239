"""When etcd is compacted early or defragmented, and when its alarm ends."""

from typing import Any

import pytest

from k8sfromscratch.core.protocols.etcd.space import MemberSize, StoreSize, Usage, can_clear_alarm, select_fragmented

MB = 10**6


def build_member(file_mb: int, used_mb: int, member_id: int = 1, *, is_upstream: bool = True) -> MemberSize:
    return MemberSize(member_id, file_mb * MB, used_mb * MB, 2000 * MB, is_upstream)


def build_size(*members: MemberSize, **fields: Any) -> StoreSize:
    return StoreSize(members, 1, **fields)


@pytest.mark.parametrize(
    ("size", "member_id"),
    [
        (build_size(build_member(900, 10)), None),
        (build_size(build_member(1200, 100)), 1),
        (build_size(build_member(1500, 800)), None),
        (build_size(build_member(1800, 800)), 1),
        (build_size(build_member(1800, 1700)), None),
        (build_size(build_member(1900, 10, 3), build_member(10, 10, 1), build_member(1900, 10, 2)), 2),
        (build_size(build_member(1900, 10), is_complete=False), None),
        (build_size(build_member(2000, 10), is_complete=False, has_space_alarm=True), 1),
        (build_size(build_member(2000, 10), has_space_alarm=True, has_corruption_alarm=True), None),
        (build_size(MemberSize(1, 2000 * MB, MB, 0, True)), None),
        (build_size(MemberSize(1, 2000 * MB, MB, 0, True), has_space_alarm=True), 1),
    ],
)
def test_a_member_is_defragmented_only_if_that_is_safe_and_worth_it(size: StoreSize, member_id: int | None) -> None:
    member = select_fragmented(size)
    assert (member and member.member_id) == member_id


@pytest.mark.parametrize(
    ("member", "is_corrupt", "is_cleared"),
    [
        (build_member(100, 100), False, True),
        (build_member(100, 100), True, False),
        (build_member(2001, 100), False, False),
        (build_member(2001, 100, is_upstream=False), False, True),
        (build_member(2001, 1990, is_upstream=False), False, False),
    ],
)
def test_the_alarm_ends_if_all_members_have_room(member: MemberSize, is_corrupt: bool, is_cleared: bool) -> None:
    size = build_size(build_member(1, 1, 2), member, has_space_alarm=True, has_corruption_alarm=is_corrupt)
    assert can_clear_alarm(size) == is_cleared


def test_a_measurement_that_lacks_the_latest_writes_does_not_lower_the_estimate() -> None:
    usage = Usage()
    usage.add_measurement(build_size(build_member(10, 10)), now_s=0)
    usage.add_change(2, 9 * MB, 0)
    usage.add_measurement(build_size(build_member(16, 16)), now_s=5)
    assert usage.occupied_bytes == 19 * MB
    usage.add_measurement(build_size(build_member(16, 16)), now_s=7)
    assert usage.occupied_bytes == 16 * MB


@pytest.mark.parametrize(("is_upstream", "steps"), [(False, [26]), (True, [9, 18, 26])])
def test_history_as_large_as_the_room_loses_its_older_part(is_upstream: bool, steps: list[int]) -> None:
    usage = Usage()
    usage.add_measurement(build_size(build_member(0, 0, is_upstream=is_upstream)), now_s=0)
    for revision in range(1, 49):
        assert usage.select_revision(revision - 1, 0, is_demanded=False) == 0 or revision > 46
        usage.add_change(revision, 20 * MB, 20 * MB)
    selected = usage.select_revision(48, 0, is_demanded=False)
    assert usage.list_steps(selected) == steps
    usage.add_compaction(selected, 0)
    assert usage.select_revision(48, 0, is_demanded=False) == 0
