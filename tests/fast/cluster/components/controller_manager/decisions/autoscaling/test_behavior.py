"""Stabilization and scaling policies, on a timeline of proposals."""

from datetime import UTC, datetime, timedelta

import pytest

from k8sfromscratch.components.controller_manager.decisions.autoscaling import behavior
from k8sfromscratch.components.controller_manager.decisions.autoscaling.behavior import Bounds
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings

START = datetime(2026, 3, 1, tzinfo=UTC)
SETTINGS = Settings()


def run(rules, proposals, *, size=1, every_s=15, bounds=Bounds(1, 100)):
    """Returns (size, reason of the stabilization, reason of the limit) after each proposal."""
    history, results = None, []
    for number, proposed in enumerate(proposals):
        now = START + timedelta(seconds=number * every_s)
        history = behavior.begin(history, size, now)
        decision = behavior.decide(size, proposed, bounds, rules, history, SETTINGS, now)
        history = behavior.remember(history, now, rules, SETTINGS, proposed=proposed, change=decision.replicas - size)
        size = decision.replicas
        results.append((size, decision.stabilization[0], decision.limit[0]))
    return results


def sizes(*args, **kwargs):
    return [size for size, _, _ in run(*args, **kwargs)]


def policy(kind, value, period_s=60):
    return {"type": kind, "value": value, "periodSeconds": period_s}


def rules(down=None, up=None):
    """Rules as the apiserver stores them, without a stabilization of their own."""
    defaults = {"selectPolicy": "Max", "policies": [policy("Percent", 100, 15)], "stabilizationWindowSeconds": 0}
    return {"scaleUp": {**defaults, **(up or {})}, "scaleDown": {**defaults, **(down or {})}}


def test_a_target_doubles_in_each_step() -> None:
    assert sizes(None, [100] * 7) == [4, 8, 16, 32, 64, 100, 100]
    assert [reason for _, _, reason in run(None, [100, 3, 100, 200], size=60)][2:] == [
        "DesiredWithinRange",
        "TooManyReplicas",
    ]


def test_a_target_keeps_its_pods_for_five_minutes() -> None:
    """The proposal of 5 at 0 s is 300 s old at the check with the number 20."""
    results = run(None, [5] + [2] * 20, size=5)
    assert [size for size, _, _ in results] == [5] * 20 + [2]
    assert results[1][1] == "ScaleDownStabilized" and results[20][1] == "ReadyForNewScale"


def test_a_new_autoscaler_keeps_the_present_size_first() -> None:
    assert sizes(None, [1, 1], size=8) == [8, 8]


def test_the_bounds_limit_the_size() -> None:
    assert run(None, [0], bounds=Bounds(1, 5))[0] == (1, "ScaleDownStabilized", "DesiredWithinRange")
    assert run(rules(), [0], size=3, bounds=Bounds(2, 5))[0] == (2, "ReadyForNewScale", "TooFewReplicas")
    assert run(rules(), [9], size=3, bounds=Bounds(2, 5))[0] == (5, "ReadyForNewScale", "TooManyReplicas")


@pytest.mark.parametrize(
    ("down", "expected"),
    [
        # The worked example of the documentation: 10 % of 80 is 8, then 10 % of 72 rounds to 8, …
        ({"policies": [policy("Percent", 10)]}, [72, 72, 72, 72, 64, 64, 64, 64, 57]),
        ({"policies": [policy("Pods", 4)]}, [76, 76, 76, 76, 72, 72, 72, 72, 68]),
        ({"policies": [policy("Percent", 10), policy("Pods", 4)]}, [72, 72, 72, 72, 64, 64, 64, 64, 57]),
        (
            {"policies": [policy("Percent", 10), policy("Pods", 4)], "selectPolicy": "Min"},
            [76, 76, 76, 76, 72, 72, 72, 72, 68],
        ),
        ({"selectPolicy": "Disabled"}, [80] * 9),
        # Both periods apply: 10 pods in 15 s, and 20 in 60 s.
        (
            {"policies": [policy("Pods", 10, 15), policy("Pods", 20, 60)], "selectPolicy": "Min"},
            [70, 60, 60, 60, 50, 40, 40, 40, 30],
        ),
    ],
)
def test_policies_limit_how_fast_a_target_shrinks(down, expected) -> None:
    results = run(rules(down), [1] * 9, size=80)
    assert [size for size, _, _ in results] == expected
    assert results[0][2] == "ScaleDownLimit"


def test_policies_limit_how_fast_a_target_grows() -> None:
    assert sizes(rules(up={"policies": [policy("Pods", 4)]}), [100] * 5) == [5, 5, 5, 5, 9]
    assert sizes(rules(up={"policies": [policy("Percent", 50, 15)]}), [100] * 4) == [2, 3, 5, 8]
    assert sizes(rules(up={"selectPolicy": "Disabled"}), [100]) == [1]
    assert run(rules(up={"policies": [policy("Pods", 4)]}), [100])[0][2] == "ScaleUpLimit"


def test_a_window_for_growth_uses_the_smallest_proposal() -> None:
    window = {"stabilizationWindowSeconds": 60}
    results = run(rules(up={**window, "policies": [policy("Pods", 100, 15)]}), [1, 9, 5, 9, 9, 9, 9, 9])
    assert [size for size, _, _ in results] == [1, 1, 1, 1, 5, 5, 9, 9]
    assert results[1][1] == "ScaleUpStabilized"


def test_a_window_for_shrinking_uses_the_largest_proposal() -> None:
    window = {"stabilizationWindowSeconds": 30}
    assert sizes(rules(down=window), [9, 3, 4, 3, 3, 3], size=9) == [9, 9, 4, 4, 3, 3]
    del window["stabilizationWindowSeconds"]
    without = rules(down=window)
    del without["scaleDown"]["stabilizationWindowSeconds"]
    assert sizes(without, [9, 3], size=9, every_s=299) == [9, 9]
    assert sizes(without, [9, 3], size=9, every_s=300) == [9, 3]


def test_the_history_contains_only_what_is_needed() -> None:
    history = None
    for number in range(100):
        now = START + timedelta(seconds=15 * number)
        history = behavior.begin(history, 1, now)
        history = behavior.remember(history, now, rules(), SETTINGS, proposed=1, change=1)
    assert history is not None
    assert (len(history.proposals), len(history.changes)) == (1, 1)
