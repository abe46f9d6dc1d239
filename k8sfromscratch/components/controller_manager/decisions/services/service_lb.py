"""Service controller for load balancers: assigns addresses to each Service of type LoadBalancer.

    Service + pools ──► status.loadBalancer.ingress and the condition ASSIGNED ──► kube-proxy announces the address

The controller writes only the status, because users' tools own the rest. The condition names the pool.
It marks the addresses that this controller has assigned, so that kube-proxy does not
announce those of other load balancers. A Service with another `loadBalancerClass`, or with an address from another
program, is left alone. Without pools, the controller changes nothing.
"""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from k8sfromscratch.api.conditions import conditions_of, with_condition, without_condition
from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.registry import SERVICES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.load_balancers.addresses import (
    ASSIGNED,
    CLASS,
    addresses_of,
    is_assigned,
)
from k8sfromscratch.core.plan import NOTHING, Emit, Patch, Plan

if TYPE_CHECKING:
    from k8sfromscratch.core.network.load_balancers.address_pools import AddressPool


FindHolders = Callable[[str], Iterable[Object]]
"""Returns the Services that have an address."""


@record
class _UsedByOthers:
    """The addresses of all Services except one."""

    service: Object
    find_holders: FindHolders

    def __contains__(self, address: object) -> bool:
        return any(objects.uid(other) != objects.uid(self.service) for other in self.find_holders(str(address)))


def plan(
    service: Object | None, find_holders: FindHolders, pools: "Sequence[AddressPool]", now: datetime, problem: str = ""
) -> Plan:
    """Returns the steps for one Service.

    `problem` is the error in the pools' configuration. Then Services keep their addresses, and new ones get none.
    """
    if service is None or is_deleting(service):
        return NOTHING
    current, is_ours = addresses_of(service), is_assigned(service)
    if not is_handled(service):
        return _release(service) if is_ours else NOTHING
    if problem:
        return NOTHING if current else _fail(service, f"the configuration of the address pools is invalid: {problem}")
    if not pools or (current and not is_ours):
        return NOTHING
    from k8sfromscratch.core.network.load_balancers.address_pools import Refused, assign_addresses

    try:
        assigned = assign_addresses(service, current, _UsedByOthers(service, find_holders), pools)
    except Refused as error:
        released = _release(service).steps if current else ()
        return Plan((*released, *_fail(service, str(error)).steps))
    condition = {
        "type": ASSIGNED,
        "status": "True",
        "reason": "AddressAssigned",
        "message": f"The addresses are from the pool {assigned.pool}",
        "lastTransitionTime": format_time(now),
    }
    conditions = with_condition(conditions_of(service), condition)
    if ([*assigned.addresses], conditions) == (current, conditions_of(service)):
        return NOTHING
    ingress: list[Object] = [{"ip": address, "ipMode": "VIP"} for address in assigned.addresses]
    done = Emit(service, "Normal", "EnsuredLoadBalancer", "Ensured load balancer")
    patch = _status_patch(service, ingress, conditions, done)
    return Plan((Emit(service, "Normal", "EnsuringLoadBalancer", "Ensuring load balancer"), patch))


def is_handled(service: Object) -> bool:
    """Returns whether this controller is responsible for the Service."""
    spec = spec_of(service)
    return spec.get("type") == "LoadBalancer" and spec.get("loadBalancerClass") in (None, CLASS)


def _release(service: Object) -> Plan:
    """Removes the address of a Service that no longer needs one, or may no longer use it."""
    event = Emit(service, "Normal", "DeletedLoadBalancer", "Deleted load balancer")
    return Plan((_status_patch(service, None, without_condition(conditions_of(service), ASSIGNED), event),))


def _fail(service: Object, reason: str) -> Plan:
    message = f"Error syncing load balancer: failed to ensure load balancer: {reason}"
    return Plan((Emit(service, "Warning", "SyncLoadBalancerFailed", message),))


def _status_patch(service: Object, ingress: list[Object] | None, conditions: list[Object], done: Emit) -> Patch:
    return Patch(
        SERVICES,
        objects.namespace(service),
        objects.name(service),
        {
            "metadata": {"uid": objects.uid(service)},
            "status": {"loadBalancer": {"ingress": ingress}, "conditions": conditions or None},
        },
        subresource="status",
        done=done,
        ignore=frozenset({"NotFound"}),
    )
