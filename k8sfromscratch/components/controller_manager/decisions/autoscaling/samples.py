"""Reads the answers of the three metrics APIs. Values are in thousandths, like upstream's MilliValue.

An adapter of another vendor may send anything, so a malformed answer is an unavailable metric and not a bug.
"""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import parse_milli
from k8sfromscratch.api.times import parse_duration_s, parse_time
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import MetricUnavailable, Sample

CUSTOM_WINDOW_S = 60.0
"""The window of a custom metric whose adapter does not report one."""

P = ParamSpec("P")
T = TypeVar("T")


def _reject_malformed(read: Callable[P, T]) -> Callable[P, T]:
    """Wraps a reader, so that it raises MetricUnavailable if a field is missing or has another type."""

    @wraps(read)
    def checked(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return read(*args, **kwargs)
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            raise MetricUnavailable(f"the metrics API returned a malformed answer: {error!r}") from error

    return checked


@_reject_malformed
def read_resource_samples(answer: Object, resource: str, container: str = "") -> dict[str, Sample]:
    """Returns the usage of each pod from a PodMetricsList, by name: the sum of its containers, or one container.

    Omits pods without the container, and pods for which the value of a container is missing. Raises MetricUnavailable.
    """
    items = answer.get("items")
    if not items:
        raise MetricUnavailable("no metrics returned from resource metrics API")
    samples = {}
    for item in items:
        usages = [
            each["usage"].get(resource) for each in item.get("containers") or () if container in ("", each["name"])
        ]
        if usages and None not in usages:
            value_m = sum(parse_milli(usage) for usage in usages)
            window_s = parse_duration_s(item["window"])
            samples[item["metadata"]["name"]] = Sample(value_m, parse_time(item["timestamp"]), window_s)
    return samples


@_reject_malformed
def read_pod_samples(answer: Object) -> dict[str, Sample]:
    """Returns the value of each pod from a MetricValueList, by name. Raises MetricUnavailable."""
    return {
        item["describedObject"]["name"]: Sample(
            parse_milli(item["value"]),
            parse_time(item["timestamp"]),
            CUSTOM_WINDOW_S if item.get("windowSeconds") is None else float(item["windowSeconds"]),
        )
        for item in _require_items(answer, "custom")
    }


@_reject_malformed
def read_object_value_m(answer: Object) -> int:
    """Returns the value of a MetricValueList in thousandths. Raises MetricUnavailable if it has not exactly one."""
    items = _require_items(answer, "custom")
    if len(items) > 1:
        raise MetricUnavailable(
            f"the custom metrics API server returned {len(items)} results when we asked for exactly one"
        )
    return parse_milli(items[0]["value"])


@_reject_malformed
def read_external_value_m(answer: Object) -> int:
    """Returns the sum of an ExternalMetricValueList. Raises MetricUnavailable."""
    return sum(parse_milli(item["value"]) for item in _require_items(answer, "external"))


def _require_items(answer: Object, api: str) -> list[Object]:
    items: list[Object] = answer.get("items") or []
    if not items:
        raise MetricUnavailable(f"no metrics returned from {api} metrics API")
    return items
