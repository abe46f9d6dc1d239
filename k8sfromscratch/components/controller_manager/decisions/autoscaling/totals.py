"""Computes the number of replicas from one value for the whole workload, such as the length of a queue.

    target.value: 100           usage 250 with 2 ready pods    ─►  ceil(2 × 250 / 100) = 5
    target.averageValue: 100    usage 250                      ─►  ceil(250 / 100) = 3

These metrics exist without pods, so only they can start a workload that has no replicas.
"""

import math
from collections.abc import Sequence

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import MetricUnavailable, Tolerances
from k8sfromscratch.core import objects


def scale_to_value(current: int, pods: Sequence[Object], value_m: int, target_m: int, tolerances: Tolerances) -> int:
    """Returns the replicas for `target.value`. Raises MetricUnavailable if the workload has replicas but no pods."""
    ratio = value_m / target_m
    if not current:
        return math.ceil(ratio)
    if tolerances.cover(ratio):
        return current
    if not pods:
        raise MetricUnavailable(
            "unable to calculate ready pods: no pods returned by selector while calculating replica count"
        )
    ready = sum(status_of(pod).get("phase") == "Running" and objects.is_pod_ready(pod) for pod in pods)
    return math.ceil(ratio * ready)


def scale_to_average(running: int, value_m: int, target_m: int, tolerances: Tolerances) -> tuple[int, int]:
    """Returns the replicas for `target.averageValue`, and the present average in thousandths.

    `running` is the number of existing pods. If it is 0, the average is the whole value.
    """
    is_tolerated = running > 0 and tolerances.cover(value_m / (target_m * running))
    return running if is_tolerated else math.ceil(value_m / target_m), math.ceil(value_m / max(running, 1))
