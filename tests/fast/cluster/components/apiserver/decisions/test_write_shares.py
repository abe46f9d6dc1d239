"""Heavy writers leave room for others, and their accounts need bounded memory."""

import pytest

from k8sfromscratch.components.apiserver.decisions.write_shares import (
    ACCOUNTS_MAX,
    Account,
    Accounts,
    Charge,
    Room,
    Target,
    Writer,
)

QUOTA_BYTES = 50_000_000


def build_charge(user: str, written_bytes: int, replaced_bytes: int = 0, name: str = "a") -> Charge:
    return Charge(Writer(user, user, False), "configmaps", f"shop/{name}", written_bytes, replaced_bytes)


@pytest.mark.parametrize("count", [1, 12])
@pytest.mark.parametrize("replaced_bytes", [0, 100_000])
def test_heavy_writers_leave_room_for_a_new_one(count: int, replaced_bytes: int) -> None:
    heavy = build_charge("heavy", 100_000, replaced_bytes)
    free_bytes = QUOTA_BYTES
    for account in [Account(0) for _ in range(count)] * 500:
        if account.judge(heavy, Room(free_bytes, QUOTA_BYTES), 0) == "fits":
            account.add(heavy, QUOTA_BYTES, 0)
            free_bytes -= heavy.written_bytes
    assert free_bytes <= 0.51 * QUOTA_BYTES
    assert Account(0).judge(build_charge("new", 500_000), Room(free_bytes, QUOTA_BYTES), 0) == "fits"


def test_a_busy_writer_of_large_objects_leaves_room_and_small_objects_fit_into_gaps() -> None:
    large = build_charge("heavy", 1_000_000, 1_000_000)
    heavy = Account(0, written_bytes=QUOTA_BYTES)
    room = Room(10_000_000, QUOTA_BYTES, is_file_limited=True, history_bytes=10_000_000)
    assert heavy.judge(large, room, 0) == "no room"
    assert heavy.judge(large, room._replace(history_bytes=0), 0) == "fits"
    assert Account(0).judge(large, room, 0) == "fits"
    only_gaps = room._replace(free_bytes=-1, gaps_bytes=10_000_000)
    assert Account(0).judge(large, only_gaps, 0) == "no room"
    assert Account(0).judge(build_charge("light", 1000), only_gaps, 0) == "fits"


def test_to_delete_the_objects_of_others_causes_no_debt() -> None:
    account = Account(0)
    account.add(build_charge("collector", 0, QUOTA_BYTES), QUOTA_BYTES, 0)
    assert account.find_debt_bytes(QUOTA_BYTES, 0) == 0


def test_the_main_object_is_found_among_many() -> None:
    account = Account(0)
    for number in range(100):
        account.add(build_charge("user", 500, name="main"), QUOTA_BYTES, 0)
        account.add(build_charge("user", 1000, name=str(number)), QUOTA_BYTES, 0)
    assert account.find_main_target() == Target("user", "configmaps", "shop/main")
    assert len(account.targets) < 10


def test_many_writers_do_not_displace_the_heaviest_and_all_accounts_end() -> None:
    accounts = Accounts()
    heavy = accounts.open(build_charge("heavy", 0), 0)
    heavy.add(build_charge("heavy", QUOTA_BYTES), QUOTA_BYTES, 0)
    for number in range(ACCOUNTS_MAX + 1):
        accounts.open(build_charge(str(number), 0), 0)
    assert len(accounts) <= ACCOUNTS_MAX and accounts.find_heaviest() is heavy
    accounts.age(86_400, QUOTA_BYTES, 86_400)
    assert len(accounts) == 0
