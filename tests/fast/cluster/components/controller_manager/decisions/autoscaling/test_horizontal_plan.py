"""The plan for one autoscaler: the new scale, the status with its conditions, and events."""

from typing import Any

import pytest

from k8sfromscratch.components.controller_manager.decisions.autoscaling import horizontal
from k8sfromscratch.components.controller_manager.decisions.autoscaling.behavior import Event, History
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import MetricUnavailable, Settings
from k8sfromscratch.core.plan import Emit, Update

SETTINGS = Settings()
QUEUE = {"type": "External", "external": {"metric": {"name": "queue"}, "target": {"averageValue": "1"}}}


def length(value: int) -> dict[str, Any]:
    return {"items": [{"value": str(value)}]}


class Outcome:
    """What a plan does if its steps succeed, or if they fail with `failure`."""

    def __init__(self, scaling, failure=""):
        plan = scaling.plan
        steps = [*plan.steps, *(plan.conclude((failure,) if failure else ()) if plan.conclude else ())]
        self.size, self.status, self.events = None, None, []
        for step in steps:
            match step:
                case Emit():
                    self.events.append((step.reason, step.message))
                case Update(subresource="scale"):
                    self.size = step.object["spec"]["replicas"]
                    event = step.failed.filled(error=failure) if failure else step.done
                    self.events.append((event.reason, event.message))
                case Update(subresource="status"):
                    self.status = step.object["status"]
        self.is_routine = plan.is_routine
        self.conditions = {
            each["type"]: (each["status"], each["reason"]) for each in (self.status or {}).get("conditions", ())
        }


@pytest.fixture
def plan(autoscaling):
    def run(autoscaler, target, pods, *answers, rivals=None, history=None, failure=""):
        scaling = horizontal.plan(autoscaler, target, pods, answers, rivals or {}, history, SETTINGS, autoscaling.now)
        return Outcome(scaling, failure)

    return run


def test_usage_above_the_target_adds_pods(autoscaling, cpu, plan) -> None:
    result = plan(
        autoscaling.autoscaler(cpu),
        autoscaling.target(2),
        autoscaling.pods("ready", "ready"),
        autoscaling.usage(90, 90),
    )
    assert result.size == 4
    reason = "cpu resource utilization (percentage of request) above target"
    assert result.events == [("SuccessfulRescale", f"New size: 4; reason: {reason}")]
    assert result.conditions == {
        "AbleToScale": ("True", "SucceededRescale"),
        "ScalingActive": ("True", "ValidMetricFound"),
        "ScalingLimited": ("False", "DesiredWithinRange"),
        "ScaledToZero": ("False", "NotScaledToZero"),
    }
    current = {"averageUtilization": 90, "averageValue": "90m"}
    assert {name: value for name, value in result.status.items() if name != "conditions"} == {
        "currentReplicas": 2,
        "desiredReplicas": 4,
        "observedGeneration": 1,
        "lastScaleTime": autoscaling.make.at(0),
        "currentMetrics": [{"type": "Resource", "resource": {"name": "cpu", "current": current}}],
    }


def test_a_failed_change_is_reported(autoscaling, cpu, plan) -> None:
    result = plan(
        autoscaling.autoscaler(cpu),
        autoscaling.target(1),
        autoscaling.pods("ready"),
        autoscaling.usage(100),
        failure="quota exceeded",
    )
    assert result.conditions["AbleToScale"] == ("False", "FailedUpdateScale")
    assert result.status["desiredReplicas"] == 0 and "lastScaleTime" not in result.status
    (event,) = result.events
    assert event[0] == "FailedRescale" and event[1].endswith("above target; error: quota exceeded")


def test_an_idle_check_changes_nothing(autoscaling, cpu, plan) -> None:
    autoscaler, target = autoscaling.autoscaler(cpu), autoscaling.target(1)
    first = plan(autoscaler, target, autoscaling.pods("ready"), autoscaling.usage(50))
    assert first.size is None and not first.is_routine
    assert first.conditions["AbleToScale"] == ("True", "ReadyForNewScale")
    again = plan({**autoscaler, "status": first.status}, target, autoscaling.pods("ready"), autoscaling.usage(50))
    assert again.status is None and again.events == [] and again.is_routine


def test_the_next_check_is_not_routine_while_something_changes_by_itself(autoscaling, cpu, plan) -> None:
    """A pod leaves its initialization period, or a proposal its window."""
    target, history = autoscaling.target(2), History((Event(autoscaling.now, 2),))
    for states, usage in ((("ready", "new"), (50, 50)), (("ready", "ready"), (10, 10))):
        pods, answer = autoscaling.pods(*states), autoscaling.usage(*usage)
        autoscaler = autoscaling.autoscaler(cpu)
        status = plan(autoscaler, target, pods, answer, history=history).status
        again = plan({**autoscaler, "status": status}, target, pods, answer, history=history)
        assert again.status is None and not again.is_routine


@pytest.mark.parametrize(
    ("usage", "spec"),
    [
        (0, {"minReplicas": 2}),
        (500, {"maxReplicas": 2}),
        (0, {"behavior": {"scaleDown": {"selectPolicy": "Disabled", "stabilizationWindowSeconds": 0}}}),
    ],
)
def test_a_size_that_a_bound_keeps_needs_only_routine_checks(autoscaling, cpu, plan, usage, spec) -> None:
    autoscaler, target, pods = (
        autoscaling.autoscaler(cpu, **spec),
        autoscaling.target(2),
        autoscaling.pods(*["ready"] * 2),
    )
    answer, history = autoscaling.usage(usage, usage), History()
    status = plan(autoscaler, target, pods, answer, history=history).status
    again = plan({**autoscaler, "status": status}, target, pods, answer, history=history)
    assert again.size is None and again.is_routine


@pytest.mark.parametrize(
    ("replicas", "size", "reason"),
    [
        (12, 10, "Current number of replicas above Spec.MaxReplicas"),
        (2, 3, "Current number of replicas below Spec.MinReplicas"),
    ],
)
def test_bounds_apply_without_metrics(autoscaling, cpu, plan, replicas, size, reason) -> None:
    autoscaler, target = autoscaling.autoscaler(cpu, minReplicas=3), autoscaling.target(replicas)
    assert horizontal.list_needed_metrics(autoscaler, target) == ()
    result = plan(autoscaler, target, [])
    assert result.size == size
    assert result.events == [("SuccessfulRescale", f"New size: {size}; reason: {reason}")]


def test_the_largest_proposal_counts(autoscaling, cpu, plan) -> None:
    result = plan(
        autoscaling.autoscaler(cpu, QUEUE),
        autoscaling.target(2),
        autoscaling.pods("ready", "ready"),
        autoscaling.usage(60, 60),
        length(4),
    )
    assert result.size == 4
    assert "external metric queue(nil) above target" in result.events[0][1]


def test_without_metrics_the_size_stays(autoscaling, cpu, plan) -> None:
    gone = MetricUnavailable("unable to fetch metrics from resource metrics API: gone")
    autoscaler = autoscaling.autoscaler(cpu, status={"desiredReplicas": 2})
    result = plan(autoscaler, autoscaling.target(2), autoscaling.pods("ready", "ready"), gone)
    assert result.size is None
    assert result.conditions["ScalingActive"] == ("False", "FailedGetResourceMetric")
    cause = f"failed to get cpu utilization: unable to get metrics for resource cpu: {gone}"
    assert result.events == [
        ("FailedGetResourceMetric", cause),
        (
            "FailedComputeMetricsReplicas",
            f"invalid metrics (1 invalid out of 1), first error is: failed to get cpu resource metric value: {cause}",
        ),
    ]
    assert (result.status["currentReplicas"], result.status["desiredReplicas"]) == (2, 2)
    assert result.status["currentMetrics"] == [{"type": ""}]


def test_if_one_metric_is_missing_the_others_can_only_add_pods(autoscaling, cpu, plan) -> None:
    autoscaler, pods = autoscaling.autoscaler(cpu, QUEUE), autoscaling.pods("ready", "ready")
    gone = MetricUnavailable("gone")
    assert plan(autoscaler, autoscaling.target(2), pods, autoscaling.usage(100, 100), gone).size == 4
    shrinking = plan(autoscaler, autoscaling.target(2), pods, autoscaling.usage(0, 0), gone)
    assert shrinking.size is None
    assert shrinking.conditions["ScalingActive"] == ("False", "FailedGetExternalMetric")


def test_a_user_stops_a_workload_with_zero_replicas(autoscaling, cpu, plan) -> None:
    for metric in (cpu, QUEUE):
        autoscaler, target = autoscaling.autoscaler(metric, minReplicas=0), autoscaling.target(0)
        assert horizontal.list_needed_metrics(autoscaler, target) == ()
        result = plan(autoscaler, target, [])
        assert result.size is None
        assert result.conditions["ScalingActive"] == ("False", "ScalingDisabled")


def test_an_autoscaler_starts_the_workload_that_it_has_scaled_to_zero(autoscaling, plan) -> None:
    autoscaler = autoscaling.autoscaler(QUEUE, minReplicas=0, behavior={"scaleDown": {"stabilizationWindowSeconds": 0}})
    empty = plan(autoscaler, autoscaling.target(1), autoscaling.pods("ready"), length(0))
    assert empty.size == 0
    assert empty.conditions["ScaledToZero"] == ("True", "ScaledToZero")

    autoscaler["status"] = empty.status
    assert plan(autoscaler, autoscaling.target(0), [], length(0)).size is None
    filled = plan(autoscaler, autoscaling.target(0), [], length(3))
    assert filled.size == 3
    assert filled.conditions["ScaledToZero"] == ("False", "NotScaledToZero")
    raised = {**autoscaler, "spec": {**autoscaler["spec"], "minReplicas": 2}}
    assert plan(raised, autoscaling.target(0), []).size == 2


@pytest.mark.parametrize(
    ("selector", "rivals", "event", "reason"),
    [
        ("", {}, "SelectorRequired", "InvalidSelector"),
        ("a in", {}, "InvalidSelector", "InvalidSelector"),
        ("app=web", {"default/other": "app in (web)"}, "AmbiguousSelector", "AmbiguousSelector"),
    ],
)
def test_the_pods_must_belong_to_the_autoscaler(autoscaling, cpu, plan, selector, rivals, event, reason) -> None:
    autoscaler, target = autoscaling.autoscaler(cpu), autoscaling.target(1, selector=selector)
    answers = [autoscaling.usage(100)] * len(horizontal.list_needed_metrics(autoscaler, target))
    result = plan(autoscaler, target, autoscaling.pods("ready"), *answers, rivals=rivals)
    assert result.size is None
    assert result.events[0][0] == event
    assert result.conditions["ScalingActive"] == ("False", reason)


def test_autoscalers_of_other_pods_are_no_rivals(autoscaling, cpu, plan) -> None:
    pods = [*autoscaling.pods("ready"), autoscaling.pod("q", app="other")]
    rivals = {"default/other": "app=other", "default/invalid": "a in"}
    usage = autoscaling.usage(100)
    assert plan(autoscaling.autoscaler(cpu), autoscaling.target(1), pods, usage, rivals=rivals).size == 2


def test_a_missing_target_is_reported(autoscaling, cpu) -> None:
    missing = horizontal.plan_without_scale(
        autoscaling.autoscaler(cpu), 'deployments.apps "web" not found', autoscaling.now, SETTINGS
    )
    event, update = missing.steps
    assert (event.reason, event.message) == ("FailedGetScale", 'deployments.apps "web" not found')
    (condition,) = update.object["status"]["conditions"]
    assert (condition["type"], condition["status"], condition["reason"]) == ("AbleToScale", "False", "FailedGetScale")
    assert missing.requeue_after_s == 15


def test_only_a_successful_change_counts_for_the_policies(autoscaling, cpu) -> None:
    policies = [{"type": "Pods", "value": 1, "periodSeconds": 60}]
    autoscaler = autoscaling.autoscaler(cpu, behavior={"scaleUp": {"policies": policies}})
    scaling = horizontal.plan(
        autoscaler,
        autoscaling.target(1),
        autoscaling.pods("ready"),
        [autoscaling.usage(200)],
        {},
        None,
        SETTINGS,
        autoscaling.now,
    )
    assert scaling.history.changes == ()
    assert [event.count for event in scaling.history_if_scaled.changes] == [1]
