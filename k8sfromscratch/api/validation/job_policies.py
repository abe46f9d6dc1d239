"""Validates the failure policy, the success policy and the limits of failed indexes of Jobs.

Source: pkg/apis/batch/validation.
"""

import re
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.identity import find_first_positions
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.field import (
    check_enum,
    check_required_string,
    duplicate,
    invalid,
    iterate_items,
    required,
    too_many,
)

_RULES_MAX = 20
_EXIT_CODES_MAX = 255
_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_RANGE = re.compile(r"(\d{1,10})(?:-(\d{1,10}))?")


def validate_job_policies(spec: Object, path: str) -> list[Cause]:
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
    template = (spec.get("template") or {}).get("spec") or {}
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
            why, total = _check_indexes(text, completions)
            what = "the number of indexes in the specified succeededIndexes field"
            if why:
                causes.append(invalid(f"{place}.succeededIndexes", text, f"error parsing succeededIndexes: {why}"))
                continue
        if count is not None and count < 0:
            causes.append(invalid(f"{place}.succeededCount", count, "must be greater than or equal to 0"))
        elif count is not None and count > total:
            causes.append(invalid(f"{place}.succeededCount", count, f"must be less than or equal to {total} ({what})"))
    return causes


def _check_indexes(text: str, completions: int) -> tuple[str, int]:
    """Returns the problem with a list of indexes such as `0-2,5`, and the number of its indexes."""
    last, total = -1, 0
    for part in text.split(","):
        found = _RANGE.fullmatch(part)
        if found is None:
            return f"cannot convert string to integer for index: {part!r}", 0
        begin, end = int(found[1]), int(found[2] or found[1])
        if max(begin, end) >= completions:
            return f"too large index: {part!r}", 0
        if end < begin or begin <= last or (found[2] is not None and end == begin):
            return f"non-increasing order, previous: {last}, current: {begin}", 0
        last, total = end, total + end - begin + 1
    return "", total
