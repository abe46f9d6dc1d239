"""The images of a node share its disk, and never take its reserve."""

import random

import pytest

from k8sfromscratch.volume_store.decisions.sizes import (
    KEPT_FREE_BYTES,
    MIB,
    RESIZED_BYTES_MIN,
    Demand,
    find_limit,
    plan_first_size,
    plan_sizes,
)

GIB = 1024 * MIB


def test_a_claim_that_fits_gets_its_whole_size():
    assert plan_first_size(find_limit(GIB), {}, 7 * GIB) == find_limit(GIB)
    assert GIB < find_limit(GIB) < 1200 * MIB


def test_a_claim_above_the_disk_leaves_room_for_others():
    assert plan_first_size(find_limit(80 * GIB), {}, 8 * GIB) == 4 * GIB


def test_a_larger_claim_grows_at_once():
    assert plan_sizes({"a": Demand(GIB, MIB, 2 * GIB)}, 7 * GIB) == {"a": 2 * GIB}


def test_an_idle_volume_returns_space_but_keeps_some():
    assert plan_sizes({"a": Demand(4 * GIB, GIB, 8 * GIB)}, -4 * GIB) == {"a": GIB + KEPT_FREE_BYTES}


def test_a_volume_without_a_claim_shrinks_to_its_data():
    assert plan_sizes({"a": Demand(4 * GIB, MIB, 0)}, 100 * GIB) == {"a": RESIZED_BYTES_MIN}


@pytest.mark.parametrize("seed", range(30))
def test_writers_use_the_disk_up_to_the_reserve_and_the_sizes_settle(seed):
    draw = random.Random(seed)
    room = draw.randrange(2, 40) * GIB
    demands = {}
    for name in "abcde"[: draw.randint(1, 5)]:
        limit = find_limit(draw.choice((1, 8, 100)) * GIB)
        demands[name] = Demand(plan_first_size(limit, demands, room), MIB, limit)
        room -= demands[name].size_bytes
    writers = draw.sample(sorted(demands), draw.randint(1, len(demands)))
    for _ in range(200):
        for name in writers:
            demands[name] = demands[name]._replace(used_bytes=demands[name].size_bytes)
        planned = plan_sizes(demands, room)
        assert sum(max(size - demands[name].size_bytes, 0) for name, size in planned.items()) <= max(room, 0)
        for name, size in planned.items():
            assert demands[name].used_bytes <= size <= demands[name].limit_bytes
            room -= size - demands[name].size_bytes
            demands[name] = demands[name]._replace(size_bytes=size)
    assert planned == {}
    assert room >= 0
    is_confined = any(demands[name].size_bytes < demands[name].limit_bytes for name in writers)
    assert not is_confined or room < 2 * RESIZED_BYTES_MIN
