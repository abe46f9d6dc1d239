"""Computes the number of replicas from a metric that each pod has.

Not all pods have a meaningful value. The controller assumes what leads to the smaller change:

    pod                                       scaling down                 scaling up
    being deleted, or failed                  not counted                  not counted
    pending, or its start uses much CPU       not counted                  uses nothing
    no metrics                                uses what it should          uses nothing

    4 replicas, target 50 %, one pod without metrics: the others use 90 %
    (3 × 90 % + 0 %) / 4 = 67.5 %    ─►  ceil(4 × 67.5 / 50) = 6 replicas instead of 8

If the assumptions reverse the direction, the size stays.
"""

import math
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Protocol

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import parse_milli
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import (
    MetricUnavailable,
    Sample,
    Settings,
    Tolerances,
)
from k8sfromscratch.core import objects

Values = Mapping[str, int]
"""Pod name → value in thousandths."""


class Goal(Protocol):
    def ratio(self, values: Values) -> float:
        """Returns the usage of these pods, divided by the target."""
        ...

    def assumed_m(self, pod_name: str) -> int:
        """Returns the value of a pod without metrics when the workload scales down."""
        ...


@record
class AverageGoal:
    """Each pod should have the value `target_m` on average."""

    target_m: int

    def ratio(self, values: Values) -> float:
        return average_m(values) / self.target_m

    def assumed_m(self, pod_name: str) -> int:
        return self.target_m


@record
class UtilizationGoal:
    """All pods together should use `target_percent` of their requests. `requests_m` contains all pods."""

    target_percent: int
    requests_m: Values

    def ratio(self, values: Values) -> float:
        return self.percent(values) / self.target_percent

    def percent(self, values: Values) -> int:
        requested_m = sum(self.requests_m[name] for name in values)
        if not requested_m:
            raise MetricUnavailable("no metrics returned matched known pods")
        return sum(values.values()) * 100 // requested_m

    def assumed_m(self, pod_name: str) -> int:
        return self.requests_m[pod_name] * max(100, self.target_percent) // 100


@record
class Usage:
    """The pods of a workload by what is known about them. `known` is never empty."""

    known: Values
    unready: tuple[str, ...]
    missing: tuple[str, ...]


def average_m(values: Values) -> int:
    return sum(values.values()) // len(values)


def read_usage(
    pods: Sequence[Object], samples: Mapping[str, Sample], *, is_cpu: bool, settings: Settings, now: datetime
) -> Usage:
    """Divides the pods into groups. Raises MetricUnavailable if no pod has a meaningful value."""
    if not pods:
        raise MetricUnavailable("no pods returned by selector while calculating replica count")
    known: dict[str, int] = {}
    unready, missing = [], []
    for pod in pods:
        name, phase = objects.name(pod), status_of(pod).get("phase")
        if is_deleting(pod) or phase == "Failed":
            continue
        sample = samples.get(name)
        if phase == "Pending":
            unready.append(name)
        elif sample is None:
            missing.append(name)
        elif is_cpu and _is_starting(pod, sample, settings, now):
            unready.append(name)
        else:
            known[name] = sample.value_m
    if not known:
        raise MetricUnavailable("did not receive metrics for targeted pods (pods might be unready)")
    return Usage(known, tuple(unready), tuple(missing))


def _is_starting(pod: Object, sample: Sample, settings: Settings, now: datetime) -> bool:
    """Returns whether the CPU usage of a pod may come from its start and not from its work."""
    ready, started = condition_of(pod, "Ready"), parse_optional_time(status_of(pod).get("startTime"))
    if ready is None or started is None:
        return True
    changed = parse_optional_time(ready.get("lastTransitionTime")) or started
    is_unready = ready["status"] == "False"
    if started + timedelta(seconds=settings.cpu_initialization_period_s) > now:
        return is_unready or sample.taken_at < changed + timedelta(seconds=sample.window_s)
    was_never_ready = started + timedelta(seconds=settings.initial_readiness_delay_s) > changed
    return is_unready and was_never_ready


def count_replicas(current: int, usage: Usage, goal: Goal, tolerances: Tolerances) -> int:
    """Returns the number of replicas for which the usage would meet the goal. Raises MetricUnavailable."""
    ratio = goal.ratio(usage.known)
    assumed: dict[str, int] = {}
    if ratio < 1.0:
        assumed = {name: goal.assumed_m(name) for name in usage.missing}
    elif ratio > 1.0:
        assumed = dict.fromkeys((*usage.missing, *usage.unready), 0)
    if not assumed:
        return current if tolerances.cover(ratio) else math.ceil(ratio * len(usage.known))
    values = {**usage.known, **assumed}
    corrected = goal.ratio(values)
    replicas = math.ceil(corrected * len(values))
    is_reversed = corrected > 1.0 or replicas > current if ratio < 1.0 else corrected < 1.0 or replicas < current
    return current if tolerances.cover(corrected) or is_reversed else replicas


def read_requests_m(pods: Sequence[Object], resource: str, container: str = "") -> dict[str, int]:
    """Returns what each pod requests of a resource, or one of its containers. Raises MetricUnavailable."""
    return {objects.name(pod): _read_request_m(pod, resource, container) for pod in pods}


def _read_request_m(pod: Object, resource: str, container: str) -> int:
    of_pod = (spec_of(pod).get("resources") or {}).get("requests") or {}
    if not container and resource in of_pod:
        return parse_milli(of_pod[resource])
    request_m = 0
    containers = [each for each in spec.long_running_containers(pod) if container in ("", each["name"])]
    if not containers:
        raise MetricUnavailable(f"container {container} not found in Pod {objects.name(pod)}")
    for each in containers:
        request = amounts_of(each, "requests").get(resource)
        if request is None:
            raise MetricUnavailable(
                f"missing request for {resource} in container {each['name']} of Pod {objects.name(pod)}"
            )
        request_m += parse_milli(request)
    return request_m


def is_initialized(pod: Object, settings: Settings, now: datetime) -> bool:
    """Returns whether the pod's CPU initialization period is over."""
    started = parse_optional_time(status_of(pod).get("startTime"))
    return started is not None and started + timedelta(seconds=settings.cpu_initialization_period_s) <= now
