"""The size that follows from custom and external metrics."""

import pytest

from k8sfromscratch.api.selectors.labels import format_go_selector
from k8sfromscratch.components.controller_manager.decisions.autoscaling.proposals import (
    InvalidMetric,
    Workload,
    propose,
)
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import (
    MetricUnavailable,
    Settings,
    Tolerances,
)

QUEUE = {"name": "queue_length", "selector": {"matchLabels": {"queue": "work"}}}
INGRESS = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "web"}


def external(target):
    return {"type": "External", "external": {"metric": QUEUE, "target": target}}


def of_object(target):
    source = {"metric": {"name": "requests"}, "describedObject": INGRESS, "target": target}
    return {"type": "Object", "object": source}


def workload(autoscaling, replicas, states="", running=None):
    pods = autoscaling.pods(*states.split())
    count = replicas if running is None else running
    return Workload(replicas, count, pods, Tolerances(0.1, 0.1), Settings(), autoscaling.now)


@pytest.mark.parametrize(
    ("target", "values", "replicas", "states", "size", "current"),
    [
        # averageValue: ceil(value / target), whatever the number of pods is
        ({"averageValue": "10"}, ["95"], 3, "ready ready ready", 10, {"averageValue": "31667m"}),
        ({"averageValue": "10"}, ["15", "17"], 3, "ready ready ready", 3, {"averageValue": "10667m"}),
        ({"averageValue": "10"}, ["7"], 0, "", 1, {"averageValue": "7"}),
        ({"averageValue": "10"}, ["0"], 2, "ready ready", 0, {"averageValue": "0"}),
        # value: ceil(ready pods × value / target)
        ({"value": "100"}, ["250"], 2, "ready ready", 5, {"value": "250"}),
        ({"value": "100"}, ["250"], 2, "ready broken", 3, {"value": "250"}),
        ({"value": "100"}, ["105"], 2, "ready ready", 2, {"value": "105"}),
        ({"value": "100"}, ["250"], 0, "", 3, {"value": "250"}),
        ({"value": "100"}, ["0"], 0, "", 0, {"value": "0"}),
    ],
)
def test_one_value_for_all_pods_sets_the_size(autoscaling, target, values, replicas, states, size, current) -> None:
    answer = {"items": [{"value": value} for value in values]}
    proposal = propose(external(target), answer, workload(autoscaling, replicas, states))
    assert proposal.replicas == size
    assert proposal.status == {"type": "External", "external": {"metric": QUEUE, "current": current}}
    if len(values) == 1:
        proposal = propose(of_object(target), answer, workload(autoscaling, replicas, states))
        assert (proposal.replicas, proposal.metric) == (size, "Ingress metric requests")
        assert proposal.status["object"]["current"] == current


def test_a_custom_metric_of_each_pod_sets_the_size(autoscaling) -> None:
    metric = {"type": "Pods", "pods": {"metric": {"name": "rps"}, "target": {"averageValue": "1k"}}}
    items = [
        {"describedObject": {"name": f"p{number}"}, "value": "2500", "timestamp": autoscaling.make.at(0)}
        for number in range(2)
    ]
    proposal = propose(metric, {"items": items}, workload(autoscaling, 2, "ready new"))
    assert (proposal.replicas, proposal.metric) == (5, "pods metric rps")
    assert proposal.status == {"type": "Pods", "pods": {"metric": {"name": "rps"}, "current": {"averageValue": "2500"}}}


@pytest.mark.parametrize(
    ("metric", "reason", "summary"),
    [
        (external({"value": "1"}), "FailedGetExternalMetric", "failed to get queue_length external metric value: "),
        (of_object({"value": "1"}), "FailedGetObjectMetric", "failed to get object metric value: "),
        (
            {"type": "Pods", "pods": {"metric": {"name": "rps"}, "target": {"averageValue": "1"}}},
            "FailedGetPodsMetric",
            "failed to get pods metric value: ",
        ),
        ({"type": "Magic"}, "InvalidMetricSourceType", 'unknown metric source type "Magic"'),
    ],
)
def test_the_reason_names_the_type_of_the_metric(autoscaling, metric, reason, summary) -> None:
    with pytest.raises(InvalidMetric) as caught:
        propose(metric, MetricUnavailable("the server is away"), workload(autoscaling, 1, "ready"))
    assert caught.value.reason == reason
    assert caught.value.summary.startswith(summary)


def test_selectors_have_the_format_of_go() -> None:
    assert format_go_selector(None) == "nil"
    selector = {"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "c", "operator": "In", "values": ["d", "e"]}]}
    assert format_go_selector(selector) == (
        "&LabelSelector{MatchLabels:map[string]string{a: b,},MatchExpressions:[]LabelSelectorRequirement{"
        "LabelSelectorRequirement{Key:c,Operator:In,Values:[d e],},},}"
    )
