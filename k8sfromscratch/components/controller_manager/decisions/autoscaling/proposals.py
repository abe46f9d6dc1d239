"""Computes what one metric of an autoscaler's specification proposes.

spec.metrics[i]  +  answer of the metrics API  ─►  Proposal: replicas, and status.currentMetrics[i]
                                               ─►  InvalidMetric: the reason of the event and of the condition
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import format_milli, parse_milli
from k8sfromscratch.api.selectors.labels import format_go_selector
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.autoscaling import samples, totals
from k8sfromscratch.components.controller_manager.decisions.autoscaling.pod_usage import (
    AverageGoal,
    UtilizationGoal,
    average_m,
    count_replicas,
    read_requests_m,
    read_usage,
)
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import (
    MetricUnavailable,
    Settings,
    Tolerances,
)

Answer = Object | MetricUnavailable
"""What the metrics API returned for one metric, or why it returned nothing."""


@record
class Workload:
    """The target of an autoscaler."""

    replicas: int
    """Wanted number of replicas, from the scale's specification."""
    running: int
    """Existing pods, from the scale's status."""
    pods: Sequence[Object]
    tolerances: Tolerances
    settings: Settings
    now: datetime


@record
class Proposal:
    replicas: int
    metric: str
    """Description of the metric in events."""
    status: Object


class InvalidMetric(Exception):
    """A metric proposes nothing. The message is that of the event with this reason."""

    def __init__(self, reason: str, metric: str, cause: str) -> None:
        super().__init__(cause)
        self.reason = reason
        self.summary = f"failed to get {metric} metric value: {cause}" if metric else cause


def propose(metric: Object, answer: Answer, workload: Workload) -> Proposal:
    """Returns the proposal of one metric. Raises InvalidMetric."""
    kind = metric.get("type", "")
    source = _SOURCES.get(kind)
    if source is None:
        raise InvalidMetric("InvalidMetricSourceType", "", f'unknown metric source type "{kind}"')
    field = kind[0].lower() + kind[1:]
    fields = metric.get(field) or {}
    try:
        replicas, text, current = source.propose(fields, answer, workload)
    except MetricUnavailable as error:
        raise InvalidMetric(f"FailedGet{kind}Metric", source.describe(fields), str(error)) from error
    identity = {name: fields[name] for name in source.identity if name in fields}
    return Proposal(replicas, text, {"type": kind, field: {**identity, "current": current}})


Result = tuple[int, str, Object]
"""Replicas, the description of the metric, and `current` of its status."""


@record
class _Source:
    propose: Callable[[Object, Answer, Workload], Result]
    identity: tuple[str, ...]
    """Fields that the status repeats from the specification."""
    describe: Callable[[Object], str]
    """Returns the name of the metric in the summary of all errors."""


def _propose_by_resource(source: Object, answer: Answer, workload: Workload) -> Result:
    """Resource and ContainerResource."""
    resource, container, target = source["name"], source.get("container", ""), source["target"]
    kind = "usage" if "averageValue" in target else "utilization"
    try:
        found = samples.read_resource_samples(_require(answer), resource, container)
    except MetricUnavailable as error:
        raise MetricUnavailable(
            f"failed to get {resource} {kind}: unable to get metrics for resource {resource}: {error}"
        ) from error
    try:
        usage = read_usage(workload.pods, found, is_cpu=resource == "cpu", settings=workload.settings, now=workload.now)
        current: Object = {"averageValue": _format(average_m(usage.known), resource)}
        if "averageValue" in target:
            average_goal = AverageGoal(parse_milli(target["averageValue"]))
            replicas = count_replicas(workload.replicas, usage, average_goal, workload.tolerances)
            return replicas, f"{resource} resource", current
        goal = UtilizationGoal(target["averageUtilization"], read_requests_m(workload.pods, resource, container))
        replicas = count_replicas(workload.replicas, usage, goal, workload.tolerances)
    except MetricUnavailable as error:
        raise MetricUnavailable(f"failed to get {resource} {kind}: {error}") from error
    current["averageUtilization"] = goal.percent(usage.known)
    what = "container resource" if container else "resource"
    return replicas, f"{resource} {what} utilization (percentage of request)", current


def _propose_by_pods(source: Object, answer: Answer, workload: Workload) -> Result:
    name = source["metric"]["name"]
    try:
        found = samples.read_pod_samples(_require(answer))
    except MetricUnavailable as error:
        raise MetricUnavailable(f"unable to get metric {name}: {error}") from error
    usage = read_usage(workload.pods, found, is_cpu=False, settings=workload.settings, now=workload.now)
    goal = AverageGoal(parse_milli(source["target"]["averageValue"]))
    replicas = count_replicas(workload.replicas, usage, goal, workload.tolerances)
    return replicas, f"pods metric {name}", {"averageValue": _format(average_m(usage.known))}


def _propose_by_object(source: Object, answer: Answer, workload: Workload) -> Result:
    name, described = source["metric"]["name"], source["describedObject"]
    try:
        value_m = samples.read_object_value_m(_require(answer))
    except MetricUnavailable as error:
        of = f"{described['kind']} {described['name']}"
        raise MetricUnavailable(f"unable to get metric {name} on {of}: {error}") from error
    replicas, current = _scale_to_total(source["target"], value_m, workload)
    return replicas, f"{described['kind']} metric {name}", current


def _propose_by_external(source: Object, answer: Answer, workload: Workload) -> Result:
    name = source["metric"]["name"]
    text = f"{name}({format_go_selector(source['metric'].get('selector'))})"
    try:
        value_m = samples.read_external_value_m(_require(answer))
    except MetricUnavailable as error:
        raise MetricUnavailable(f"unable to get external metric {text}: {error}") from error
    replicas, current = _scale_to_total(source["target"], value_m, workload)
    return replicas, f"external metric {text}", current


def _scale_to_total(target: Object, value_m: int, workload: Workload) -> tuple[int, Object]:
    tolerances = workload.tolerances
    if "value" in target:
        target_m = parse_milli(target["value"])
        replicas = totals.scale_to_value(workload.replicas, workload.pods, value_m, target_m, tolerances)
        return replicas, {"value": _format(value_m)}
    if "averageValue" not in target:
        raise MetricUnavailable("neither a value target nor an average value target was set")
    target_m = parse_milli(target["averageValue"])
    replicas, average = totals.scale_to_average(workload.running, value_m, target_m, tolerances)
    return replicas, {"averageValue": _format(average)}


_METRIC = ("metric",)
_SOURCES: Mapping[str, _Source] = {
    "Resource": _Source(_propose_by_resource, ("name",), lambda source: f"{source['name']} resource"),
    "ContainerResource": _Source(
        _propose_by_resource, ("name", "container"), lambda source: f"{source['container']} container"
    ),
    "Pods": _Source(_propose_by_pods, _METRIC, lambda source: "pods"),
    "Object": _Source(_propose_by_object, ("metric", "describedObject"), lambda source: "object"),
    "External": _Source(_propose_by_external, _METRIC, lambda source: f"{source['metric']['name']} external"),
}


def _require(answer: Answer) -> Object:
    if isinstance(answer, MetricUnavailable):
        raise answer
    return answer


def _format(value_m: int, resource: str = "") -> str:
    return format_milli(value_m, "BinarySI" if resource == "memory" else "DecimalSI")
