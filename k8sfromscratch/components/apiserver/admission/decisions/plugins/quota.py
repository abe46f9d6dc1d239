"""ResourceQuota: calculates how much a request increases the use of a quota, and whether the quota allows it.

    request ──find_quotas()──► quotas ──find_increases()──► amounts ──charge()──► new statuses, or Forbidden

The limits are in `status.hard`. The resourcequota controller copies them from `spec.hard` after it has counted the
existing objects.

These functions do not write. Before the apiserver writes an object, `components.apiserver.admission.quota` updates the
status of the quota by a compare-and-swap.

Source: apiserver/pkg/admission/plugin/resourcequota.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.resources import add_amounts
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.quota.amounts import ZERO, Amounts, format_amounts, parse, subtract
from k8sfromscratch.core.quota.scopes import is_terminating, matches
from k8sfromscratch.core.quota.usage import find_kind, find_missing, is_limited, measure_usage

_CHANGING = frozenset({(SERVICES, ""), (PERSISTENT_VOLUME_CLAIMS, ""), (PODS, "resize")})
"""The (resource, subresource) whose updates can increase the usage."""


def has_usage(request: AdmissionRequest) -> bool:
    if request.obj is None or not request.resource.namespaced:
        return False
    if request.operation == "CREATE":
        return not request.subresource
    if request.operation != "UPDATE":
        return False
    if request.resource == PODS and not request.subresource:  # the only scope that such an update can change
        return request.old is not None and is_terminating(request.old) != is_terminating(request.obj)
    return (request.resource, request.subresource) in _CHANGING


def find_increases(request: AdmissionRequest, quotas: Iterable[Object], now: datetime) -> dict[str, Amounts]:
    """Returns the amounts that the request adds, by the names of the quotas that it changes.

    `quotas` match the new object. If an update moves it into the scope of a quota, all of its usage is new there.
    Raises Forbidden if the usage is negative.
    """
    assert request.obj is not None
    used = measure_usage(request.resource, request.obj, now)
    negative = sorted(name for name, amount in used.items() if amount.value < 0)
    if negative:
        raise request.forbidden(f"quota usage is negative for resource(s): {','.join(negative)}")
    old = request.old
    change = used if old is None else subtract(used, measure_usage(request.resource, old, now))
    increases = {}
    for quota in quotas:
        amounts = change if old is not None and matches(quota, request.resource, old) else used
        if more := {name: amount for name, amount in amounts.items() if amount.value}:
            increases[quota["metadata"]["name"]] = more
    return increases


def find_quotas(request: AdmissionRequest, quotas: Iterable[Object]) -> list[Object]:
    """Returns the quotas that apply to a request.

    Raises Forbidden if the object lacks a value that a quota requires, or if the quota has not been counted yet.
    """
    assert request.obj is not None
    matching_quotas = []
    for quota in quotas:
        hard = _read_limits(quota)
        if not is_limited(request.resource, hard) or not matches(quota, request.resource, request.obj):
            continue
        name = quota["metadata"]["name"]
        missing = find_missing(request.obj, hard) if request.resource == PODS else ""
        if missing:
            raise request.forbidden(f"failed quota: {name}: must specify {missing}")
        uncounted = sorted(
            resource_name
            for resource_name in hard
            if _applies_to(request.resource, resource_name) and resource_name not in (quota["status"].get("used") or {})
        )
        if uncounted:
            raise request.forbidden(f"status unknown for quota: {name}, resources: {','.join(uncounted)}")
        matching_quotas.append(quota)
    return matching_quotas


def charge(request: AdmissionRequest, quota: Object, more: Amounts) -> Object:
    """Returns the quota with the additional usage. Raises Forbidden if this exceeds its limits."""
    status = status_of(quota)
    hard, used = parse(status.get("hard")), parse(status.get("used"))
    requested = {name: amount for name, amount in more.items() if name in hard}
    exceeded = sorted(
        name
        for name, amount in requested.items()
        if amount.value > 0 and (used.get(name, ZERO) + amount).value > hard[name].value
    )
    if exceeded:
        parts = (
            f"{label}: {_format_amounts(amounts, exceeded)}"
            for label, amounts in (("requested", requested), ("used", used), ("limited", hard))
        )
        raise request.forbidden(f"exceeded quota: {quota['metadata']['name']}, {', '.join(parts)}")
    if not requested:
        return quota
    return {**quota, "status": {**status, "used": format_amounts(add_amounts(used, requested))}}


def _read_limits(quota: Object) -> Mapping[str, str]:
    return status_of(quota).get("hard") or {}


def _applies_to(resource: Resource, name: str) -> bool:
    return find_kind(name) in (resource, resource.group_resource)


def _format_amounts(amounts: Amounts, names: Sequence[str]) -> str:
    return ",".join(f"{name}={amounts.get(name, ZERO)}" for name in names)
