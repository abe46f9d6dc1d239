"""ResourceQuota controller: updates the status with the limits and the recounted usage.

Admission adds the usage of each new object immediately. This controller counts all objects again, which removes the
usage of deleted objects and of objects whose creation failed. Source: pkg/controller/resourcequota.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.resources import build_reserved_spec
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS, RESOURCE_CLAIMS, RESOURCE_QUOTAS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan, Update
from k8sfromscratch.core.quota.amounts import parse
from k8sfromscratch.core.quota.scopes import is_terminating, read_attributes_classes
from k8sfromscratch.core.quota.usage import Measure, find_kind, is_limited, measure_usage, recount

RESYNC_S = 300.0
"""The default of upstream's --resource-quota-sync-period."""
UNWATCHED_RESYNC_S = 30.0
"""Interval for quotas of kinds that this controller does not watch. Deleted objects of these kinds count until then."""

WATCHED: Mapping[Resource, Callable[[Object], object]] = {
    PODS: lambda pod: (is_terminal(pod), is_terminating(pod), build_reserved_spec(pod).get("containers")),
    SERVICES: lambda service: (spec_of(service).get("type"), spec_of(service).get("ports")),
    PERSISTENT_VOLUME_CLAIMS: lambda claim: (
        spec_of(claim).get("resources"),
        status_of(claim).get("allocatedResources"),
        read_attributes_classes(claim),
    ),
    RESOURCE_CLAIMS: lambda claim: None,
}
"""The kinds whose usage depends on more than their number. Each function returns the parts of an object that determine
its usage and its scopes, and that can change.
"""


def limited_kinds(quota: Object) -> frozenset[str]:
    """Returns the kinds that the quota limits, as PLURAL.GROUP."""
    kinds = (find_kind(name) for name in spec_of(quota).get("hard") or {})
    return frozenset(kind.group_resource if isinstance(kind, Resource) else kind for kind in kinds if kind is not None)


def plan(
    quota: Object,
    present: Mapping[Resource, Sequence[Object]],
    now: datetime,
    *,
    resync_s: float,
    measure: Measure = measure_usage,
) -> Plan:
    """Returns the status update.

    `present` contains the objects in the quota's namespace for each kind that it limits.
    """
    if is_deleting(quota):
        return Plan()
    status, wanted = status_of(quota), recount(quota, present, now, measure)
    if all(parse(status.get(part)) == parse(wanted[part]) for part in ("hard", "used")):
        return Plan(requeue_after_s=resync_s)
    return Plan(
        (Update(RESOURCE_QUOTAS, objects.copy_with(quota, status=wanted), subresource="status"),),
        requeue_after_s=resync_s,
    )


def quotas_for(quotas: Iterable[Object], resource: Resource) -> list[Object]:
    """Returns the quotas that limit objects of this kind."""
    return [quota for quota in quotas if is_limited(resource, spec_of(quota).get("hard") or {})]
