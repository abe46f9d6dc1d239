"""Controller for ServiceCIDRs, the address ranges of Services."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.objects import Object, is_deleting, key_of
from k8sfromscratch.api.registry import IP_ADDRESSES, SERVICE_CIDRS
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, index_if, own_key
from k8sfromscratch.components.controller_manager.decisions.services import service_cidr
from k8sfromscratch.core.plan import Plan


def service_cidr_controller(context: Context) -> Controller:
    service_cidrs, addresses = context.informer(SERVICE_CIDRS), context.informer(IP_ADDRESSES)
    list_deleted = index_if(service_cidrs, "deleted", is_deleting)

    def deleted_keys() -> Iterable[str]:
        """Returns the deleted ServiceCIDRs. An address or another ServiceCIDR can decide whether they are in use."""
        return map(key_of, list_deleted())

    def keys_of_range(old: Object | None, new: Object | None) -> Iterable[str]:
        return dict.fromkeys([*own_key(old, new), *deleted_keys()])

    def keys_of_address(old: Object | None, new: Object | None) -> Iterable[str]:
        return deleted_keys() if old is None or new is None else ()

    async def plan(key: str, now: datetime) -> Plan:
        found = service_cidrs.store.get(key)
        if found is None or not is_deleting(found):
            return service_cidr.plan(found, (), (), now)
        return service_cidr.plan(found, service_cidrs.store.list(), addresses.store.list(), now)

    triggers = (Trigger(service_cidrs, keys_of_range), Trigger(addresses, keys_of_address))
    return Controller("service-cidr-controller", plan, triggers)
