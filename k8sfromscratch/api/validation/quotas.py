"""Validates ResourceQuotas and LimitRanges: the resources, their amounts and contradictions between them.

Source: ValidateResourceQuota and ValidateLimitRange in pkg/apis/core/validation.
"""

from collections.abc import Iterable

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation.containers import COUNTED_RESOURCES, QUOTA_RESOURCES, validate_resource_amount
from k8sfromscratch.api.validation.field import (
    check_immutable,
    check_string,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    required,
)

_SCOPES = frozenset(
    {
        "Terminating",
        "NotTerminating",
        "BestEffort",
        "NotBestEffort",
        "PriorityClass",
        "CrossNamespacePodAffinity",
        "VolumeAttributesClass",
    }
)
_SCOPES_WITH_VALUES = frozenset({"PriorityClass", "VolumeAttributesClass"})
_ONLY_EXISTS = (
    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating,"
    " ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
_CONTRADICTIONS = ({"BestEffort", "NotBestEffort"}, {"Terminating", "NotTerminating"})
_POD_RESOURCES = frozenset(
    {"pods", "cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory", "ephemeral-storage"}
    | {"requests.ephemeral-storage", "limits.ephemeral-storage"}
)
_LIMITED_RESOURCES = frozenset({"cpu", "memory", "ephemeral-storage"})
_SCOPE_FAULTS_MAX = 16
"""Each of these causes repeats the whole list of scopes."""


def validate_resource_quota(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    hard = spec.get("hard") or {}
    causes: list[Cause] = []
    for name, amount in hard.items():
        causes += validate_quota_amount(f"spec.hard[{name}]", name, amount)
    for requirement in (spec.get("scopeSelector") or {}).get("matchExpressions") or ():
        causes += _validate_scope_requirement(requirement)
    return causes + _validate_scopes(spec.get("scopes") or [], hard)


def validate_quota_amount(path: str, name: str, amount: str) -> list[Cause]:
    return _validate_resource(path, name, QUOTA_RESOURCES, "quota") + validate_resource_amount(path, name, amount)


def _validate_scope_requirement(requirement: Object) -> list[Cause]:
    path = "spec.scopeSelector.matchExpressions"
    scope, operator, values = (requirement.get(key) or "" for key in ("scopeName", "operator", "values"))
    causes = [] if scope in _SCOPES else [invalid(f"{path}.scopeName", scope, "unsupported scope")]
    if scope in _SCOPES - _SCOPES_WITH_VALUES and operator != "Exists":
        causes.append(invalid(f"{path}.operator", operator, _ONLY_EXISTS))
    if operator not in ("In", "NotIn", "Exists", "DoesNotExist"):
        causes.append(invalid(f"{path}.operator", operator, "not a valid selector operator"))
    elif operator in ("In", "NotIn") and not values:
        detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
        causes.append(required(f"{path}.values", detail))
    elif operator in ("Exists", "DoesNotExist") and values:
        detail = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
        causes.append(invalid(f"{path}.values", values, detail))
    return causes


def _validate_scopes(scopes: list[str], hard: Iterable[str]) -> list[Cause]:
    path = "spec.scopes"
    faults = ["unsupported scope" for scope in scopes if scope not in _SCOPES] + [
        "unsupported scope applied to resource"
        for scope in _SCOPES.intersection(scopes)
        for name in hard
        if not _has_scope(scope, name)
    ]
    contradictions = [invalid(path, scopes, "conflicting scopes") for pair in _CONTRADICTIONS if pair <= set(scopes)]
    return [invalid(path, scopes, fault) for fault in faults[:_SCOPE_FAULTS_MAX]] + contradictions


def _has_scope(scope: str, name: str) -> bool:
    """Returns whether a quota for the resource `name` can have the scope. Most scopes apply only to pods."""
    if scope == "BestEffort":
        return name == "pods"
    return (
        scope not in _SCOPES
        or scope == "VolumeAttributesClass"
        or name in _POD_RESOURCES
        or "/" in name
        or "hugepages-" in name
    )


def validate_resource_quota_update(new: Object, old: Object) -> list[Cause]:
    return validate_resource_quota(new) + check_immutable(
        "spec.scopes", spec_of(new).get("scopes"), spec_of(old).get("scopes")
    )


def validate_limit_range(obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    limits = list(iterate_items(spec_of(obj), "limits", "spec"))
    for at, item in limits:
        kind = item.get("type", "")
        causes += check_string(f"{at}.type", kind, names.check_qualified_name)
        if kind == "Pod":
            causes += [
                forbidden(f"{at}.{key}", "may not be specified when `type` is 'Pod'")
                for key in ("default", "defaultRequest")
                if item.get(key)
            ]
        for key in ("max", "min", "default", "defaultRequest", "maxLimitRequestRatio"):
            for name in item.get(key) or ():
                allowed = _LIMITED_RESOURCES if kind in ("Pod", "Container") else QUOTA_RESOURCES
                causes += _validate_resource(f"{at}.{key}[{name}]", name, allowed, "containers")
        causes += _validate_order(item, at)
        for name, ratio in (item.get("maxLimitRequestRatio") or {}).items():
            if parse_quantity(ratio) < 1:
                causes.append(invalid(f"{at}.maxLimitRequestRatio[{name}]", ratio, f"ratio {ratio} is less than 1"))
    return causes + find_duplicates((f"{at}.type", item.get("type", "")) for at, item in limits)


def _validate_order(item: Object, at: str) -> list[Cause]:
    """Checks min ≤ defaultRequest ≤ default ≤ max for all resources that have several of these limits."""
    causes: list[Cause] = []
    minimum, maximum = item.get("min") or {}, item.get("max") or {}
    requested, default = item.get("defaultRequest") or {}, item.get("default") or {}
    for lower, lower_words, upper, upper_words, key in (
        (minimum, "min", maximum, "max", "min"),
        (minimum, "min", requested, "default request", "defaultRequest"),
        (requested, "default request", maximum, "max", "defaultRequest"),
        (requested, "default request", default, "default", "defaultRequest"),
        (minimum, "min", default, "default", "default"),
        (default, "default", maximum, "max", "default"),
    ):
        for name, amount in lower.items():
            if name in upper and parse_quantity(amount) > parse_quantity(upper[name]):
                shown = item[key][name]
                detail = f"{lower_words} value {amount} is greater than {upper_words} value {upper[name]}"
                causes.append(invalid(f"{at}.{key}[{name}]", shown, detail))
    return causes


def _validate_resource(path: str, name: str, standard: frozenset[str], owner: str) -> list[Cause]:
    causes = check_string(path, name, names.check_qualified_name)
    if "/" in name or name in standard or "hugepages-" in name:
        return causes
    if not causes and name not in QUOTA_RESOURCES | COUNTED_RESOURCES:
        causes.append(invalid(path, name, "must be a standard resource type or fully qualified"))
    return [*causes, invalid(path, name, f"must be a standard resource for {owner}")]
