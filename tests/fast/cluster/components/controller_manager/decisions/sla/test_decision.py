"""What the controller for ServiceSLAs decides, as a table of situations."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from k8sfromscratch.components.controller_manager.decisions.sla.decision import (
    Nothing,
    Release,
    RollBack,
    Scale,
    Situation,
    Workload,
    decide,
)
from k8sfromscratch.core.sla.measurements import Count
from k8sfromscratch.core.sla.terms import Probe, Terms

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
OLD, NEW = Release("old", 1), Release("new", 2)
TERMS = Terms(
    selector={},
    success_percent=Decimal("99.9"),
    latency_s=0.2,
    cost_per_h=None,
    window_s=3600.0,
    probe=Probe("/", None, "http", 5.0, 5.0),
    is_observing=False,
    replicas_max=10,
    cool_down_s=300.0,
)


def ago(seconds):
    return NOW - timedelta(seconds=seconds)


def count(template, requests, failures=0, latency_s=0.05, since_s=60):
    return Count(ago(since_s), template, requests, failures, round(requests * latency_s * 1e6))


def situation(*counts, terms=TERMS, **changes):
    names = Workload.__dataclass_fields__
    workload = Workload("web", 2, NEW, ago(60), (OLD,))
    workload = replace(workload, **{name: changes.pop(name) for name in list(changes) if name in names})
    return Situation(terms, NOW, counts, [each for each in counts if each.since >= ago(300)], workload, **changes)


GOOD = count("old", 200, since_s=900)
BAD = count("new", 10, 6)
SLOW = count("new", 20, latency_s=0.3)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        pytest.param(situation(GOOD, count("new", 50)), Nothing(), id="all is well"),
        pytest.param(situation(GOOD, BAD), RollBack(OLD, ""), id="the new release fails"),
        pytest.param(situation(GOOD, count("new", 10, 2)), Nothing(), id="two failures may be chance"),
        pytest.param(
            situation(count("old", 200, 100, since_s=900), BAD),
            Nothing("no earlier release"),
            id="both fail: a lost database",
        ),
        pytest.param(situation(count("old", 5), BAD), Nothing("no earlier release"), id="the old one is unknown"),
        pytest.param(
            situation(GOOD, BAD, release_since=ago(700)),
            Nothing(),
            id="the release has worked for more than ten minutes",
        ),
        pytest.param(
            situation(GOOD, count("bad", 30, 30, since_s=400), BAD, earlier=(Release("bad", 2), OLD)),
            RollBack(OLD, ""),
            id="a bad release between them is skipped",
        ),
        pytest.param(
            situation(GOOD, BAD, last_action_at=ago(100)), RollBack(OLD, ""), id="a release after more pods were added"
        ),
        pytest.param(
            situation(GOOD, BAD, last_action_at=ago(100), is_last_rollback=True),
            Nothing("just rolled back"),
            id="applied again after a rollback: waits",
        ),
        pytest.param(
            situation(GOOD, BAD, last_action_at=ago(400), is_last_rollback=True),
            RollBack(OLD, ""),
            id="applied again after a rollback: judged anew",
        ),
        pytest.param(situation(GOOD, BAD, is_paused=True), Nothing("is paused"), id="paused"),
        pytest.param(
            situation(GOOD, count("", 5, 5), is_stalled=True, release_since=ago(650)),
            RollBack(OLD, ""),
            id="no pod of the new release becomes ready",
        ),
        pytest.param(situation(GOOD, count("", 5, 5)), Nothing(), id="no pod is ready yet"),
        pytest.param(situation(GOOD, count("new", 9, 5, 0.3)), RollBack(OLD, ""), id="failing and slow: never both"),
        pytest.param(situation(SLOW), Scale(3, ""), id="slow by half: half more pods"),
        pytest.param(situation(count("new", 20, latency_s=2.0)), Scale(4, ""), id="very slow: at most twice as many"),
        pytest.param(situation(count("new", 9, latency_s=2.0)), Nothing(), id="nine requests may be chance"),
        pytest.param(situation(SLOW, cpu_percent=95), Scale(3, ""), id="slow and busy"),
        pytest.param(situation(SLOW, cpu_percent=20), Nothing("more pods would not help"), id="slow but idle"),
        pytest.param(situation(SLOW, autoscaler="hpa"), Nothing("HorizontalPodAutoscaler hpa"), id="an autoscaler"),
        pytest.param(situation(SLOW, replicas=10), Nothing("maxReplicas allows only 10"), id="maxReplicas"),
        pytest.param(situation(SLOW, last_action_at=ago(100)), Nothing("waits for the effect"), id="cool-down"),
        pytest.param(
            situation(SLOW, terms=replace(TERMS, cost_per_h=Decimal("0.05")), pod_cost_per_h=Decimal("0.02")),
            Nothing("cost allows only 2 pods"),
            id="the agreed cost",
        ),
        pytest.param(
            situation(SLOW, terms=replace(TERMS, cost_per_h=Decimal("0.05"))),
            Nothing("cost of another pod is unknown"),
            id="no requests, so no cost",
        ),
        pytest.param(
            situation(count("new", 50), replicas=4, replicas_before=2, last_action_at=ago(400)),
            Scale(3, ""),
            id="fast again: one pod less",
        ),
        pytest.param(situation(count("new", 50), replicas=4), Nothing(), id="the user's pods stay"),
        pytest.param(
            situation(count("new", 50, 30, 0.0), replicas=4, replicas_before=2, release_since=ago(700)),
            Nothing(),
            id="failures are fast, but no reason to remove pods",
        ),
    ],
)
def test_decisions(given, expected):
    decision = decide(given)
    assert type(decision) is type(expected)
    if isinstance(expected, Nothing):
        assert expected.reason in decision.reason and bool(expected.reason) == bool(decision.reason)
    elif isinstance(expected, RollBack):
        assert decision.to == expected.to
    else:
        assert decision.replicas == expected.replicas
