"""Validates Jobs and CronJobs, including the failure policy, the success policy and the limits of failed indexes.

Source: pkg/apis/batch/validation.
"""

import re
from typing import Any

from k8sfromscratch.api import cron, names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.identity import find_first_positions
from k8sfromscratch.api.objects import Object, labels_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.api.validation.field import (
    IMMUTABLE,
    check_enum,
    check_immutable,
    check_not_negative,
    check_optional_enum,
    check_required_string,
    duplicate,
    invalid,
    iterate_items,
    required,
    too_many,
)
from k8sfromscratch.api.validation.pods import validate_pod_template
from k8sfromscratch.api.validation.selectors import validate_label_selector

INDEXED_PARALLELISM_MAX = 100_000
CRON_JOB_NAME_LENGTH_MAX = 52
"""The name of a Job can have 63 characters. CronJobs append 11 characters with the scheduled time."""
_SCHEDULING_FIELDS = frozenset({"nodeSelector", "affinity", "tolerations", "schedulingGates"})
_RULES_MAX = 20
_EXIT_CODES_MAX = 255
_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_RANGE = re.compile(r"(\d{1,10})(?:-(\d{1,10}))?")


def validate_job(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = validate_job_spec(spec, "spec")
    selector = spec.get("selector")
    if selector is None:
        if spec.get("manualSelector"):
            causes.append(required("spec.selector"))
        return causes
    faults = validate_label_selector(selector, "spec.selector")
    causes += faults
    template_labels = labels_of(spec.get("template") or {})
    if not faults and not matches(selector, template_labels):
        causes.append(
            invalid("spec.template.metadata.labels", template_labels, "`selector` does not match template `labels`")
        )
    return causes


def validate_job_spec(spec: Object, path: str) -> list[Cause]:
    counts = (
        "parallelism",
        "completions",
        "activeDeadlineSeconds",
        "backoffLimit",
        "ttlSecondsAfterFinished",
        "backoffLimitPerIndex",
        "maxFailedIndexes",
    )
    causes = check_not_negative(spec, path, *counts)
    mode = spec.get("completionMode")
    causes += check_optional_enum(f"{path}.completionMode", mode, ("NonIndexed", "Indexed"))
    if mode == "Indexed" and "completions" not in spec:
        causes.append(required(f"{path}.completions", "when completion mode is Indexed"))
    if mode == "Indexed" and spec.get("parallelism", 0) > INDEXED_PARALLELISM_MAX:
        detail = f"must be less than or equal to {INDEXED_PARALLELISM_MAX} when completion mode is Indexed"
        causes.append(invalid(f"{path}.parallelism", spec["parallelism"], detail))
    replacements = ("Failed",) if "podFailurePolicy" in spec else ("Failed", "TerminatingOrFailed")
    causes += check_optional_enum(f"{path}.podReplacementPolicy", spec.get("podReplacementPolicy"), replacements)
    if "managedBy" in spec:
        causes += check_required_string(f"{path}.managedBy", spec["managedBy"], names.check_domain_prefixed_path)
    if mode != "Indexed" and "backoffLimitPerIndex" in spec:
        causes.append(
            invalid(f"{path}.backoffLimitPerIndex", spec["backoffLimitPerIndex"], "requires indexed completion mode")
        )
    causes += validate_pod_template(spec.get("template") or {}, f"{path}.template")
    policy = spec_of(spec.get("template") or {}).get("restartPolicy", "Always")
    if policy == "Always":
        causes.append(required(f"{path}.template.spec.restartPolicy", 'valid values: "OnFailure", "Never"'))
    return causes + _validate_policies(spec, path)


def validate_job_update(new: Object, old: Object) -> list[Cause]:
    causes = validate_job(new)
    new_spec, old_spec = spec_of(new), spec_of(old)
    for key in ("selector", "completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy", "successPolicy"):
        causes += check_immutable(f"spec.{key}", new_spec.get(key), old_spec.get(key))
    elastic = new_spec.get("completionMode") == "Indexed" and new_spec.get("completions") == new_spec.get("parallelism")
    if not elastic:
        causes += check_immutable("spec.completions", new_spec.get("completions"), old_spec.get("completions"))
    can_change = _can_change_template(old_spec, status_of(old))
    if _get_immutable_template(new_spec, can_change) != _get_immutable_template(old_spec, can_change):
        causes.append(invalid("spec.template", new_spec.get("template"), IMMUTABLE))
    return causes


def _can_change_template(spec: Object, status: Object) -> bool:
    """Returns whether clients can change the node selection and the resources of a Job's pods (KEP-2926, KEP-5440).

    This is only possible while the Job is suspended.
    """
    is_suspended = any(
        condition.get("type") == "Suspended" and condition.get("status") == "True"
        for condition in status.get("conditions") or ()
    )
    return bool(spec.get("suspend")) and (is_suspended or "startTime" not in status) and not status.get("active")


def _get_immutable_template(spec: Object, can_change: bool) -> Any:
    """Returns the part of the pod template that no update can change."""
    template = spec.get("template") or {}
    if not can_change:
        return template
    pod_spec = {key: value for key, value in spec_of(template).items() if key not in _SCHEDULING_FIELDS}
    for key in ("containers", "initContainers"):
        if key in pod_spec:
            pod_spec[key] = [
                {name: value for name, value in container.items() if name != "resources"} for container in pod_spec[key]
            ]
    meta = {key: value for key, value in metadata_of(template).items() if key not in ("labels", "annotations")}
    return {**template, "metadata": meta, "spec": pod_spec}


def validate_cron_job(obj: Object) -> list[Cause]:
    name = metadata_of(obj).get("name") or ""
    causes: list[Cause] = []
    if len(name) > CRON_JOB_NAME_LENGTH_MAX:
        causes.append(invalid("metadata.name", name, f"must be no more than {CRON_JOB_NAME_LENGTH_MAX} characters"))
    spec = spec_of(obj)
    schedule = spec.get("schedule", "")
    if not schedule:
        causes.append(required("spec.schedule"))
    elif "TZ" in schedule:
        causes.append(
            invalid("spec.schedule", schedule, "cannot use TZ or CRON_TZ in schedule, use timeZone field instead")
        )
    else:
        try:
            cron.parse_schedule(schedule)
        except cron.InvalidSchedule as error:
            causes.append(invalid("spec.schedule", schedule, str(error)))
    zone = spec.get("timeZone")
    if zone is not None and (message := cron.find_time_zone_error(zone)) is not None:
        causes.append(invalid("spec.timeZone", zone, message))
    causes += check_enum("spec.concurrencyPolicy", spec.get("concurrencyPolicy"), ("Allow", "Forbid", "Replace"))
    causes += check_not_negative(
        spec, "spec", "startingDeadlineSeconds", "successfulJobsHistoryLimit", "failedJobsHistoryLimit"
    )
    job_spec = spec_of(spec.get("jobTemplate") or {})
    causes += validate_job_spec(job_spec, "spec.jobTemplate.spec")
    if "selector" in job_spec:
        causes.append(
            invalid("spec.jobTemplate.spec.selector", job_spec["selector"], "`selector` will be auto-generated")
        )
    if job_spec.get("manualSelector"):
        causes += check_optional_enum("spec.jobTemplate.spec.manualSelector", "true", ("nil", "false"))
    return causes


def _validate_policies(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    completions, limit = spec.get("completions"), spec.get("maxFailedIndexes")
    if limit is not None:
        if spec.get("backoffLimitPerIndex") is None:
            causes.append(required(f"{path}.backoffLimitPerIndex", "when maxFailedIndexes is specified"))
        if completions is not None and limit > completions:
            causes.append(invalid(f"{path}.maxFailedIndexes", limit, "must be less than or equal to completions"))
    if spec.get("podFailurePolicy") is not None:
        causes += _validate_failure_policy(spec, path)
    if spec.get("successPolicy") is not None:
        causes += _validate_success_policy(spec, path)
    return causes


def _validate_failure_policy(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    template = spec_of(spec.get("template") or {})
    policy = template.get("restartPolicy")
    if policy != "Never":
        why = 'only "Never" is supported when podFailurePolicy is specified'
        causes.append(invalid(f"{path}.template.spec.restartPolicy", policy, why))
    at = f"{path}.podFailurePolicy"
    rules = list(iterate_items(spec["podFailurePolicy"], "rules", at))
    if len(rules) > _RULES_MAX:
        causes.append(too_many(f"{at}.rules", len(rules), _RULES_MAX))
    containers = {
        container.get("name")
        for key in ("containers", "initContainers")
        for _, container in iterate_items(template, key, "")
    }
    for place, rule in rules:
        causes += check_enum(f"{place}.action", rule.get("action"), _ACTIONS)
        if rule.get("action") == "FailIndex" and spec.get("backoffLimitPerIndex") is None:
            causes.append(invalid(f"{place}.action", "FailIndex", "requires the backoffLimitPerIndex to be set"))
        codes, conditions = rule.get("onExitCodes"), rule.get("onPodConditions")
        if codes is not None:
            causes += _validate_exit_codes(codes, f"{place}.onExitCodes", containers)
        for where, pattern in iterate_items(rule, "onPodConditions", place):
            causes += check_required_string(f"{where}.type", pattern.get("type"), names.check_qualified_name)
            causes += check_enum(f"{where}.status", pattern.get("status"), ("False", "True", "Unknown"))
        if codes is not None and conditions:
            why = "specifying both OnExitCodes and OnPodConditions is not supported"
            causes.append(invalid(place, None, why))
        elif codes is None and not conditions:
            causes.append(invalid(place, None, "specifying one of OnExitCodes and OnPodConditions is required"))
    return causes


def _validate_exit_codes(codes: Object, path: str, containers: set[Any]) -> list[Cause]:
    causes = check_enum(f"{path}.operator", codes.get("operator"), ("In", "NotIn"))
    name, values = codes.get("containerName"), codes.get("values") or []
    if name is not None and name not in containers:
        why = "must be one of the container or initContainer names in the pod template"
        causes.append(invalid(f"{path}.containerName", name, why))
    if not values:
        causes.append(invalid(f"{path}.values", values, "at least one value is required"))
    elif len(values) > _EXIT_CODES_MAX:
        causes.append(too_many(f"{path}.values", len(values), _EXIT_CODES_MAX))
    first = find_first_positions(values)
    for number, value in enumerate(values):
        if codes.get("operator") == "In" and value == 0:
            causes.append(invalid(f"{path}.values[{number}]", value, "must not be 0 for the In operator"))
        if first[value] < number:
            causes.append(duplicate(f"{path}.values[{number}]", value))
    if values != sorted(values):
        causes.append(invalid(f"{path}.values", values, "must be ordered"))
    return causes


def _validate_success_policy(spec: Object, path: str) -> list[Cause]:
    at = f"{path}.successPolicy"
    if spec.get("completionMode") != "Indexed":
        return [invalid(at, spec["successPolicy"], "requires indexed completion mode")]
    rules = list(iterate_items(spec["successPolicy"], "rules", at))
    if not rules:
        return [required(f"{at}.rules", "at least one rules must be specified when the successPolicy is specified")]
    causes = [too_many(f"{at}.rules", len(rules), _RULES_MAX)] if len(rules) > _RULES_MAX else []
    completions = spec.get("completions") or 0
    for place, rule in rules:
        text, count = rule.get("succeededIndexes"), rule.get("succeededCount")
        if text is None and count is None:
            causes.append(required(place, "at least one of succeededCount or succeededIndexes must be specified"))
        total, what = completions, "the number of specified completions"
        if text is not None:
            why, total = check_indexes(text, completions)
            what = "the number of indexes in the specified succeededIndexes field"
            if why:
                causes.append(invalid(f"{place}.succeededIndexes", text, f"error parsing succeededIndexes: {why}"))
                continue
        if count is not None and count < 0:
            causes.append(invalid(f"{place}.succeededCount", count, "must be greater than or equal to 0"))
        elif count is not None and count > total:
            causes.append(invalid(f"{place}.succeededCount", count, f"must be less than or equal to {total} ({what})"))
    return causes


def check_indexes(text: str, completions: int) -> tuple[str, int]:
    """Returns the problem with a list of indexes such as `0-2,5`, and the number of its indexes."""
    last, total = -1, 0
    for part in text.split(","):
        found = _RANGE.fullmatch(part)
        if found is None:
            return f"cannot convert string to integer for index: {part!r}", 0
        begin, end = int(found[1]), int(found[2] or found[1])
        if max(begin, end) >= completions:
            return f'too large index: "{part}"', 0
        if end < begin or begin <= last or (found[2] is not None and end == begin):
            return f"non-increasing order, previous: {last}, current: {begin}", 0
        last, total = end, total + end - begin + 1
    return "", total
