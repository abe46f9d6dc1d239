"""Sets when new Services can use the ranges of a ServiceCIDR, and protects the ranges that Services use.

    created    add the finalizer, then set Ready to True: the apiservers begin to allocate its addresses
    deleted    the apiservers no longer allocate its addresses
               Services use addresses that only it contains:    set Ready to False, and wait
               otherwise:                                       remove the finalizer after DELETION_GRACE_S

`core.service_cidrs` describes these states for the allocation. Source: pkg/controller/servicecidrs.
"""

import ipaddress
from collections.abc import Iterable, Sequence
from datetime import datetime

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.names import check_ip_address
from k8sfromscratch.api.objects import Object, is_deleting, labels_of
from k8sfromscratch.api.registry import SERVICE_CIDRS
from k8sfromscratch.api.times import format_time, parse_time
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Emit, Patch, Plan, Update
from k8sfromscratch.core.service_cidrs import MANAGED_BY_LABEL, MANAGER, READY, Network, has_address, parse_networks

FINALIZER = "networking.k8s.io/service-cidr-finalizer"
DELETION_GRACE_S = 10.0
"""The time in which all apiservers learn that a ServiceCIDR has been deleted, so that none allocates its addresses."""
_IN_USE = "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR"


def plan(
    service_cidr: Object | None, service_cidrs: Sequence[Object], addresses: Iterable[Object], now: datetime
) -> Plan:
    """`service_cidrs` and `addresses` are all ServiceCIDRs and IPAddresses of the cluster. They matter only if
    `service_cidr` is being deleted.
    """
    if service_cidr is None:
        return NOTHING
    finalizers = objects.finalizers(service_cidr)
    if not is_deleting(service_cidr):
        protect = () if FINALIZER in finalizers else (_write_finalizers(service_cidr, [*finalizers, FINALIZER]),)
        return Plan((*protect, *_write_ready(service_cidr, "True", "", "Kubernetes Service CIDR is ready", now)))
    if FINALIZER not in finalizers:
        return NOTHING
    if is_in_use(service_cidr, service_cidrs, addresses):
        return Plan(_write_ready(service_cidr, "False", "Terminating", _IN_USE, now))
    deleted_at = parse_time(service_cidr["metadata"]["deletionTimestamp"])
    remaining_s = DELETION_GRACE_S - (now - deleted_at).total_seconds()
    if remaining_s > 0:
        return Plan(requeue_after_s=remaining_s)
    return Plan((_write_finalizers(service_cidr, [name for name in finalizers if name != FINALIZER]),))


def is_in_use(service_cidr: Object, service_cidrs: Sequence[Object], addresses: Iterable[Object]) -> bool:
    """Returns whether a Service has an address that no remaining ServiceCIDR contains.

    If several are being deleted, the one that was deleted last remains. So two equal ranges never disappear together.
    """
    own = parse_networks(service_cidr)
    others = [
        network
        for other in service_cidrs
        if not is_deleting(other) or _deletion_order(other) > _deletion_order(service_cidr)
        for network in parse_networks(other)
    ]
    if all(any(_contains(other, network) for other in others) for network in own):
        return False
    for allocation in addresses:
        if labels_of(allocation).get(MANAGED_BY_LABEL) != MANAGER or check_ip_address(objects.name(allocation)):
            continue
        address = ipaddress.ip_address(objects.name(allocation))
        if any(has_address(network, address) for network in own) and not any(
            has_address(network, address) for network in others
        ):
            return True
    return False


def _deletion_order(service_cidr: Object) -> tuple[str, str]:
    return service_cidr["metadata"]["deletionTimestamp"], objects.name(service_cidr)


def _contains(outer: Network, inner: Network) -> bool:
    return outer.version == inner.version and outer.prefixlen <= inner.prefixlen and inner.network_address in outer


def _write_finalizers(service_cidr: Object, finalizers: list[str]) -> Update:
    changed = objects.copy_with(service_cidr)
    changed["metadata"]["finalizers"] = finalizers
    return Update(SERVICE_CIDRS, changed, ignore=frozenset({"NotFound"}))


def _write_ready(service_cidr: Object, status: str, reason: str, message: str, now: datetime) -> tuple[Patch, ...]:
    """Returns the patch that sets the condition Ready, or nothing if it has this status."""
    if (condition_of(service_cidr, READY) or {}).get("status") == status:
        return ()
    condition = {
        "type": READY,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": format_time(now),
    }
    text = f"The ServiceCIDR Status can not be set to Ready={status}"
    return (
        Patch(
            SERVICE_CIDRS,
            None,
            objects.name(service_cidr),
            {"metadata": {"uid": objects.uid(service_cidr)}, "status": {"conditions": [condition]}},
            subresource="status",
            patch_type="strategic",
            failed=Emit(service_cidr, "Warning", "KubernetesServiceCIDRError", text),
            ignore=frozenset({"NotFound"}),
        ),
    )
