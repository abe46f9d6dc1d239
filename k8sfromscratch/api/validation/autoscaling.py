"""Validates HorizontalPodAutoscalers: the bounds, the target, each metric, and the scaling rules.

Source: pkg/apis/autoscaling/validation.
"""

from collections.abc import Callable, Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation.containers import validate_resource_name
from k8sfromscratch.api.validation.field import (
    NOT_NEGATIVE,
    check_required_string,
    check_string,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
)

PERIOD_MAX_S = 1800
STABILIZATION_WINDOW_MAX_S = 3600
POSITIVE = "must be greater than zero"
SELECT_POLICIES = ("Disabled", "Max", "Min")
POLICY_TYPES = ("Percent", "Pods")


def validate_horizontal_pod_autoscaler(obj: Object) -> list[Cause]:
    """Validates a new autoscaler."""
    reference = spec_of(obj).get("scaleTargetRef") or {}
    return _validate_spec(obj, _check_target_version(reference))


def validate_horizontal_pod_autoscaler_update(new: Object, old: Object) -> list[Cause]:
    """Validates an update. An apiVersion of the target that an older release accepted remains valid."""
    present, before = (spec_of(obj).get("scaleTargetRef") or {} for obj in (new, old))
    is_same = all(present.get(key) == before.get(key) for key in ("apiVersion", "kind"))
    return _validate_spec(new, [] if is_same else _check_target_version(present))


def _validate_spec(obj: Object, target_causes: list[Cause]) -> list[Cause]:
    spec = spec_of(obj)
    causes: list[Cause] = []
    replicas_min, replicas_max = spec.get("minReplicas"), spec.get("maxReplicas", 0)
    if replicas_min is not None and replicas_min < 0:
        causes.append(invalid("spec.minReplicas", replicas_min, NOT_NEGATIVE))
    if replicas_max < 1:
        causes.append(invalid("spec.maxReplicas", replicas_max, "must be greater than 0"))
    if replicas_min is not None and replicas_max < replicas_min:
        causes.append(invalid("spec.maxReplicas", replicas_max, "must be greater than or equal to `minReplicas`"))
    causes += _validate_reference(spec.get("scaleTargetRef") or {}, "spec.scaleTargetRef") + target_causes
    for at, metric in iterate_items(spec, "metrics", "spec"):
        causes += _validate_metric(metric, at)
    if replicas_min == 0 and not {"Object", "External"} & {metric.get("type") for metric in spec.get("metrics") or ()}:
        # Without pods, other metrics have no values, so the autoscaler could never scale up again.
        message = "must specify at least one Object or External metric to support scaling to zero replicas"
        causes.append(forbidden("spec.metrics", message))
    for name in ("scaleUp", "scaleDown"):
        rules = (spec.get("behavior") or {}).get(name)
        if rules is not None:
            causes += _validate_rules(rules, f"spec.behavior.{name}")
    return causes


def _validate_reference(reference: Object, at: str) -> list[Cause]:
    return [
        cause
        for key in ("kind", "name")
        for cause in check_required_string(f"{at}.{key}", reference.get(key), names.check_path_segment)
    ]


def _check_target_version(reference: Object) -> list[Cause]:
    """Requires that the apiVersion of the target contains a group. Only ReplicationControllers have none."""
    version = reference.get("apiVersion", "")
    if version.count("/") > 1:
        fault = f"unexpected GroupVersion string: {version}"
    elif not version.rpartition("/")[0] and reference.get("kind") != "ReplicationController":
        fault = "apiVersion must specify API group"
    else:
        return []
    return [invalid("spec.scaleTargetRef.apiVersion", version, fault)]


# -- metrics


def _validate_metric(metric: Object, at: str) -> list[Cause]:
    kind = metric.get("type")
    expected = _FIELDS.get(kind or "")
    if expected is None:
        causes = [] if kind else [required(f"{at}.type", "must specify a metric source type")]
        return [*causes, not_supported(f"{at}.type", kind or "", sorted(_FIELDS))]
    causes = [
        forbidden(f"{at}.{field}", "must populate the given metric source only")
        for field in _FIELDS.values()
        if field != expected and metric.get(field) is not None
    ]
    source = metric.get(expected)
    if source is None:
        return [*causes, required(f"{at}.{expected}", "must populate information for the given metric source")]
    return causes + _SOURCES[expected](source, f"{at}.{expected}")


def _validate_resource(source: Object, at: str) -> list[Cause]:
    causes = [] if source.get("name") else [required(f"{at}.name", "must specify a resource name")]
    target = source.get("target") or {}
    causes += _validate_target(target, f"{at}.target")
    has_utilization, has_value = "averageUtilization" in target, "averageValue" in target
    if not has_utilization and not has_value:
        message = "must set either a target raw value or a target utilization"
        causes.append(required(f"{at}.target.averageUtilization", message))
    if has_utilization and has_value:
        message = "may not set both a target raw value and a target utilization"
        causes.append(forbidden(f"{at}.target.averageValue", message))
    return causes


def _validate_container_resource(source: Object, at: str) -> list[Cause]:
    container = source.get("container")
    if container:
        causes = check_string(f"{at}.container", container, names.check_dns_label)
    else:
        causes = [required(f"{at}.container", "must specify a container")]
    if source.get("name"):
        causes += validate_resource_name(f"{at}.name", source["name"])
    return causes + _validate_resource(source, at)


def _validate_pods(source: Object, at: str) -> list[Cause]:
    causes = _validate_named(source, at)
    if "averageValue" not in (source.get("target") or {}):
        causes.append(required(f"{at}.target.averageValue", "must specify a positive target averageValue"))
    return causes


def _validate_object(source: Object, at: str) -> list[Cause]:
    described = source.get("describedObject") or {}
    causes = _validate_reference(described, f"{at}.describedObject")
    if (version := described.get("apiVersion", "")).count("/") > 1:
        causes.append(
            invalid(f"{at}.describedObject.apiVersion", version, f"unexpected GroupVersion string: {version}")
        )
    causes += _validate_named(source, at)
    if not {"value", "averageValue"} & (source.get("target") or {}).keys():
        causes.append(required(f"{at}.target.averageValue", "must set either a target value or averageValue"))
    return causes


def _validate_external(source: Object, at: str) -> list[Cause]:
    causes, found = _validate_named(source, at), {"value", "averageValue"} & (source.get("target") or {}).keys()
    if not found:
        message = "must set either a target value for metric or a per-pod target"
        causes.append(required(f"{at}.target.averageValue", message))
    if len(found) == 2:
        message = "may not set both a target value for metric and a per-pod target"
        causes.append(forbidden(f"{at}.target.value", message))
    return causes


def _validate_named(source: Object, at: str) -> list[Cause]:
    """Validates the identifier and the target of a custom or external metric."""
    name = (source.get("metric") or {}).get("name")
    if name:
        causes = check_string(f"{at}.metric.name", name, names.check_path_segment)
    else:
        causes = [required(f"{at}.metric.name", "must specify a metric name")]
    return causes + _validate_target(source.get("target") or {}, f"{at}.target")


def _validate_target(target: Object, at: str) -> list[Cause]:
    kind, causes = target.get("type", ""), []
    if not kind:
        causes.append(required(f"{at}.type", "must specify a metric target type"))
    if kind not in ("Utilization", "Value", "AverageValue"):
        causes.append(invalid(f"{at}.type", kind, "must be either Utilization, Value, or AverageValue"))
    causes += [
        invalid(f"{at}.{key}", target[key], "must be positive")
        for key in ("value", "averageValue")
        if key in target and parse_quantity(str(target[key])) <= 0
    ]
    if target.get("averageUtilization", 1) < 1:
        causes.append(invalid(f"{at}.averageUtilization", target["averageUtilization"], "must be greater than 0"))
    return causes


_FIELDS = {
    "ContainerResource": "containerResource",
    "External": "external",
    "Object": "object",
    "Pods": "pods",
    "Resource": "resource",
}
"""The field of each type of metric."""

_SOURCES: Mapping[str, Callable[[Object, str], list[Cause]]] = {
    "containerResource": _validate_container_resource,
    "external": _validate_external,
    "object": _validate_object,
    "pods": _validate_pods,
    "resource": _validate_resource,
}


# -- behavior


def _validate_rules(rules: Mapping[str, Any], at: str) -> list[Cause]:
    causes, window_s = [], rules.get("stabilizationWindowSeconds", 0)
    if window_s < 0:
        causes.append(invalid(f"{at}.stabilizationWindowSeconds", window_s, "must be greater than or equal to zero"))
    if window_s > STABILIZATION_WINDOW_MAX_S:
        message = f"must be less than or equal to {STABILIZATION_WINDOW_MAX_S}"
        causes.append(invalid(f"{at}.stabilizationWindowSeconds", window_s, message))
    if rules.get("selectPolicy", "Max") not in SELECT_POLICIES:
        causes.append(not_supported(f"{at}.selectPolicy", rules["selectPolicy"], SELECT_POLICIES))
    if not rules.get("policies"):
        causes.append(required(f"{at}.policies", "must specify at least one Policy"))
    for policy_at, policy in iterate_items(rules, "policies", at):
        if policy.get("type") not in POLICY_TYPES:
            causes.append(not_supported(f"{policy_at}.type", policy.get("type", ""), POLICY_TYPES))
        causes += [
            invalid(f"{policy_at}.{key}", policy.get(key, 0), POSITIVE)
            for key in ("value", "periodSeconds")
            if policy.get(key, 0) <= 0
        ]
        if policy.get("periodSeconds", 0) > PERIOD_MAX_S:
            message = f"must be less than or equal to {PERIOD_MAX_S}"
            causes.append(invalid(f"{policy_at}.periodSeconds", policy["periodSeconds"], message))
    tolerance = rules.get("tolerance")
    if tolerance is not None and parse_quantity(str(tolerance)) < 0:
        causes.append(invalid(f"{at}.tolerance", tolerance, NOT_NEGATIVE))
    return causes
