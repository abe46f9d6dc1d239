"""When taints of devices end the use of a device."""

from datetime import UTC, datetime, timedelta

import pytest

from k8sfromscratch.components.controller_manager.decisions.devices.taints import EvictingTaints, find_end

ADDED = datetime(2026, 1, 1, tzinfo=UTC)
TAINT = {"key": "broken", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z"}


@pytest.mark.parametrize(
    ("tolerations", "after_s"),
    [
        ([], 0),
        ([{"key": "other", "operator": "Exists"}], 0),
        ([{"key": "broken", "operator": "Exists", "effect": "NoSchedule"}], 0),
        ([{"operator": "Exists"}], None),
        ([{"operator": "Exists", "effect": "NoExecute"}], None),
        ([{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30}], 30),
        ([{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": -5}], 0),
        ([{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": s} for s in (30, 20)], 20),
    ],
)
def test_tolerations_delay_the_end(tolerations, after_s):
    expected = None if after_s is None else ADDED + timedelta(seconds=after_s)
    assert find_end(TAINT, tolerations, ADDED) == expected


def build_slice(name, generation, *devices):
    pool = {"name": "p", "generation": generation}
    return {"metadata": {"name": name}, "spec": {"driver": "d", "pool": pool, "devices": list(devices)}}


def test_only_the_newest_generation_of_a_pool_counts():
    taints = EvictingTaints()
    tainted = {"name": "a", "taints": [TAINT, {"key": "busy", "effect": "NoSchedule"}]}
    first, second = build_slice("s1", 1, tainted, {"name": "b"}), build_slice("s2", 1, {"name": "c"})
    assert taints.replace_slice(None, second) == []
    assert taints.replace_slice(None, first) == [("d", "p")]
    assert [cause.taint for cause in taints.find_causes(("d", "p", "a"))] == [TAINT]
    assert not list(taints.find_causes(("d", "p", "b")))
    newer = build_slice("s2", 2, {"name": "a"})
    assert taints.replace_slice(second, newer) == [("d", "p")]
    assert not list(taints.find_causes(("d", "p", "a")))
    assert taints.replace_slice(newer, None) == [("d", "p")]
    assert taints.replace_slice(first, None) == [("d", "p")]
    assert not taints
