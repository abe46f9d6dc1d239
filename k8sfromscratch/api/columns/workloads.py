"""Formats the rows of kinds that create or scale pods. Each function returns the cells of an object."""

from datetime import datetime
from typing import Any

from k8sfromscratch.api.columns.text import (
    NONE,
    UNSET,
    format_age,
    format_boolean,
    format_containers,
    format_duration,
    format_labels,
    format_selector_cell,
    format_time_since,
)
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, metadata_of, spec_of, status_of
from k8sfromscratch.api.times import parse_time


def _get_template_spec(obj: Object) -> Object:
    spec: Object = spec_of(spec_of(obj).get("template") or {})
    return spec


def format_deployment(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    return [
        obj["metadata"]["name"],
        f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}",
        status.get("updatedReplicas", 0),
        status.get("availableReplicas", 0),
        format_age(obj, now),
        *format_containers(_get_template_spec(obj)),
        format_selector_cell(spec.get("selector")),
    ]


def format_replica_set(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    counts = [spec.get("replicas", 0), status.get("replicas", 0), status.get("readyReplicas", 0)]
    return [
        obj["metadata"]["name"],
        *counts,
        format_age(obj, now),
        *format_containers(_get_template_spec(obj)),
        format_selector_cell(spec.get("selector")),
    ]


def format_replication_controller(obj: Object, now: datetime) -> list[Any]:
    return [
        *format_replica_set({**obj, "spec": {**spec_of(obj), "selector": {}}}, now)[:-1],
        format_labels(spec_of(obj).get("selector")),
    ]


def format_daemon_set(obj: Object, now: datetime) -> list[Any]:
    status = status_of(obj)
    counters = (
        "desiredNumberScheduled",
        "currentNumberScheduled",
        "numberReady",
        "updatedNumberScheduled",
        "numberAvailable",
    )
    return [
        obj["metadata"]["name"],
        *(status.get(key, 0) for key in counters),
        format_labels(_get_template_spec(obj).get("nodeSelector")),
        format_age(obj, now),
        *format_containers(_get_template_spec(obj)),
        format_selector_cell(spec_of(obj).get("selector")),
    ]


def format_stateful_set(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    ready = f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}"
    return [obj["metadata"]["name"], ready, format_age(obj, now), *format_containers(_get_template_spec(obj))]


def format_job(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    succeeded, parallelism = status.get("succeeded", 0), spec.get("parallelism", 0)
    if "completions" in spec:
        completions = f"{succeeded}/{spec['completions']}"
    else:
        completions = f"{succeeded}/1 of {parallelism}" if parallelism > 1 else f"{succeeded}/1"
    took = ""
    if status.get("startTime"):
        end = parse_time(status["completionTime"]) if status.get("completionTime") else now
        took = format_duration((end - parse_time(status["startTime"])).total_seconds())
    return [
        obj["metadata"]["name"],
        _format_job_status(obj),
        completions,
        took,
        format_age(obj, now),
        *format_containers(_get_template_spec(obj)),
        format_selector_cell(spec.get("selector")),
    ]


def _format_job_status(obj: Object) -> str:
    for kind in ("Complete", "Failed"):
        if is_condition_true(obj, kind):
            return kind
    if is_deleting(obj):
        return "Terminating"
    return next(
        (kind for kind in ("Suspended", "FailureTarget", "SuccessCriteriaMet") if is_condition_true(obj, kind)),
        "Running",
    )


def format_cron_job(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    job_spec = spec_of(spec.get("jobTemplate") or {})
    last = status.get("lastScheduleTime")
    return [
        obj["metadata"]["name"],
        spec.get("schedule", ""),
        spec.get("timeZone") or NONE,
        format_boolean(spec.get("suspend")),
        len(status.get("active") or ()),
        format_time_since(last, now) if last else NONE,
        format_age(obj, now),
        *format_containers(spec_of(job_spec.get("template") or {})),
        format_selector_cell(job_spec.get("selector")),
    ]


def format_controller_revision(obj: Object, now: datetime) -> list[Any]:
    owner = controller_of(obj)
    controller = NONE
    if owner is not None:
        group, _, version = owner.get("apiVersion", "").rpartition("/")
        controller = (
            f"{owner.get('kind', '').lower()}{'.' + group if group else ''}/{owner.get('name', '')}"
            if version
            else NONE
        )
    return [obj["metadata"]["name"], controller, obj.get("revision", 0), format_age(obj, now)]


def format_pod_template(obj: Object, now: datetime) -> list[Any]:
    template = obj.get("template") or {}
    return [
        obj["metadata"]["name"],
        *format_containers(spec_of(template)),
        format_labels(metadata_of(template).get("labels")),
    ]


def format_scale(obj: Object, now: datetime) -> list[Any]:
    return [
        obj["metadata"]["name"],
        spec_of(obj).get("replicas", 0),
        status_of(obj).get("replicas", 0),
        format_age(obj, now),
    ]


def format_pod_disruption_budget(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    bounds = [str(spec.get(key, "N/A")) for key in ("minAvailable", "maxUnavailable")]
    return [obj["metadata"]["name"], *bounds, status.get("disruptionsAllowed", 0), format_age(obj, now)]


# -- autoscalers

_METRICS_SHOWN_MAX = 2


def format_horizontal_pod_autoscaler(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    current = status.get("currentMetrics") or []
    targets = [
        _format_target(metric, current[i] if i < len(current) else {})
        for i, metric in enumerate(spec.get("metrics") or ())
    ]
    return [*_format_autoscaler(obj, _shorten_metrics(targets)), status.get("currentReplicas", 0), format_age(obj, now)]


def format_horizontal_pod_autoscaler_v1(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    target_percent, current_percent = (
        spec.get("targetCPUUtilizationPercentage"),
        status.get("currentCPUUtilizationPercentage"),
    )
    target = f"cpu: {_format_percent(current_percent)}/{target_percent}%" if target_percent is not None else NONE
    return [*_format_autoscaler(obj, target), status.get("currentReplicas", 0), format_age(obj, now)]


def _format_autoscaler(obj: Object, targets: str) -> list[Any]:
    spec = spec_of(obj)
    ref = spec.get("scaleTargetRef") or {}
    return [
        obj["metadata"]["name"],
        f"{ref.get('kind', '')}/{ref.get('name', '')}",
        targets,
        str(spec.get("minReplicas", UNSET)),
        spec.get("maxReplicas", 0),
    ]


def _shorten_metrics(targets: list[str]) -> str:
    if not targets:
        return NONE
    shown = ", ".join(targets[:_METRICS_SHOWN_MAX])
    return f"{shown} + {len(targets) - _METRICS_SHOWN_MAX} more..." if len(targets) > _METRICS_SHOWN_MAX else shown


_SOURCES = {
    "Resource": "resource",
    "ContainerResource": "containerResource",
    "Pods": "pods",
    "Object": "object",
    "External": "external",
}


def _format_target(metric: Object, current_metric: Object) -> str:
    key = _SOURCES.get(metric.get("type", ""))
    if key is None:
        return "<unknown type>"
    target = (metric.get(key) or {}).get("target") or {}
    current = (current_metric.get(key) or {}).get("current") or {}
    name = f"{(metric.get(key) or {}).get('name', '')}: " if key in ("resource", "containerResource") else ""
    if "averageUtilization" in target:
        return f"{name}{_format_percent(current.get('averageUtilization'))}/{target['averageUtilization']}%"
    if "averageValue" in target:
        average = "" if key in ("resource", "containerResource", "pods") else " (avg)"
        return f"{name}{current.get('averageValue', '<unknown>')}/{target['averageValue']}{average}"
    return f"{name}{current.get('value', '<unknown>')}/{target.get('value', '<auto>')}"


def _format_percent(value: int | None) -> str:
    return "<unknown>" if value is None else f"{value}%"
