"""Controllers for the EndpointSlices, Endpoints and load balancer addresses of Services."""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import CONFIG_MAPS, ENDPOINT_SLICES, ENDPOINTS, NODES, PODS, SERVICES
from k8sfromscratch.api.selectors.labels import Selector, parse_object
from k8sfromscratch.client import Informer
from k8sfromscratch.client.selecting import Selecting
from k8sfromscratch.component_base.configuration_file import decode_yaml
from k8sfromscratch.components.controller_manager.controller import (
    BY_NODE,
    BY_SERVICE,
    Context,
    Controller,
    KeysOf,
    Trigger,
    count_labeled,
    decide,
    find_labeled,
    index_by,
    index_if,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.services import (
    endpoints,
    endpointslice,
    endpointslice_mirroring,
    service_lb,
    zone_hints,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.network.load_balancers.addresses import addresses_of
from k8sfromscratch.core.network.service_endpoints import service_name_of
from k8sfromscratch.core.plan import Plan

if TYPE_CHECKING:
    from k8sfromscratch.core.network.load_balancers.address_pools import AddressPool

POOLS = ("kube-system", "load-balancer-pools", "config")
"""Namespace, name and key of the ConfigMap with the address pools."""
DELETED = ":deleted"
"""Follows the key of a Service whose deletion was observed."""


def endpointslice_controller(context: Context) -> Controller:
    services, pods, slices, nodes = (
        context.informer(resource) for resource in (SERVICES, PODS, ENDPOINT_SLICES, NODES)
    )
    keys_of_pod = _backend_keys(services)
    list_hinted = index_if(services, "has-hints", zone_hints.is_requested)

    async def plan(key: str, now: datetime) -> Plan:
        service = services.store.get(key)
        if service is None:
            return Plan()
        managed = [
            endpoint_slice
            for endpoint_slice in slices.store.by_index(BY_SERVICE, key)
            if labels_of(endpoint_slice).get(endpointslice.MANAGED_BY) == endpointslice.CONTROLLER
        ]
        labeled = find_labeled(pods, key.partition("/")[0], _parse_selector(service))
        used = {spec_of(pod).get("nodeName", "") for pod in labeled}
        names = nodes.store.keys() if zone_hints.is_requested(service) else used
        known = {name: node for name in names if (node := nodes.store.get(name)) is not None}
        return await decide(endpointslice.plan, service, labeled, managed, known, now)

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the Services whose endpoints or hints can depend on the change of the node."""
        zones = [node and [labels_of(node).get(zone_hints.ZONE)] for node in (old, new)]
        capacities = [node and zone_hints.read_capacity(node) for node in (old, new)]
        keys: list[str] = []
        if zones[0] != zones[1]:
            on_node = pods.store.by_index(BY_NODE, objects.name(new or old or {}))
            keys += [key for pod in on_node for key in keys_of_pod(None, pod)]
        if capacities[0] != capacities[1]:
            keys += map(key_of, list_hinted())
        return dict.fromkeys(keys)

    triggers = (
        Trigger(services, own_key),
        Trigger(pods, keys_of_pod),
        Trigger(slices, _slice_keys),
        Trigger(nodes, keys_of_node),
    )
    return Controller("endpointslice-controller", plan, triggers, count_inputs=_count_labeled(services, pods))


def endpointslice_mirroring_controller(context: Context) -> Controller:
    services, custom_endpoints, slices = (
        context.informer(resource) for resource in (SERVICES, ENDPOINTS, ENDPOINT_SLICES)
    )

    async def plan(key: str, now: datetime) -> Plan:
        service_slices = slices.store.by_index(BY_SERVICE, key)
        managed = [
            endpoint_slice
            for endpoint_slice in service_slices
            if labels_of(endpoint_slice).get(endpointslice.MANAGED_BY) == endpointslice_mirroring.CONTROLLER
        ]
        return endpointslice_mirroring.plan(services.store.get(key), custom_endpoints.store.get(key), managed)

    triggers = (Trigger(services, own_key), Trigger(custom_endpoints, own_key), Trigger(slices, _slice_keys))
    return Controller("endpointslice-mirroring-controller", plan, triggers)


def endpoints_controller(context: Context) -> Controller:
    services, pods, present = (context.informer(resource) for resource in (SERVICES, PODS, ENDPOINTS))

    def keys_of_service(old: Object | None, new: Object | None) -> Iterable[str]:
        return [key + DELETED * (new is None) for key in own_key(old, new)]

    async def plan(key: str, now: datetime) -> Plan:
        if key.endswith(DELETED):
            key = key.removesuffix(DELETED)
            return Plan() if services.store.get(key) else endpoints.plan_deletion(present.store.get(key))
        service = services.store.get(key)
        labeled = find_labeled(pods, key.partition("/")[0], _parse_selector(service))
        return await decide(endpoints.plan, service, labeled, present.store.get(key), now)

    triggers = (Trigger(services, keys_of_service), Trigger(pods, _backend_keys(services)), Trigger(present, own_key))
    return Controller("endpoints-controller", plan, triggers, count_inputs=_count_labeled(services, pods))


def service_lb_controller(context: Context) -> Controller:
    namespace, name, data_key = POOLS
    services = context.informer(SERVICES)
    configuration = context.informers.get(CONFIG_MAPS, namespace=namespace, field_selector=f"metadata.name={name}")
    list_handled = index_if(services, "load-balancer", service_lb.is_handled)
    list_waiting = index_if(
        services, "without-address", lambda each: service_lb.is_handled(each) and not addresses_of(each)
    )
    find_holders = index_by(services, "load-balancer-address", addresses_of)

    async def plan(key: str, now: datetime) -> Plan:
        from k8sfromscratch.core.network.load_balancers.address_pools import AddressPools

        pools: Sequence[AddressPool] = ()
        problem = ""
        config_map = configuration.store.get(f"{namespace}/{name}")
        try:
            content = ((config_map or {}).get("data") or {}).get(data_key) or ""
            pools = AddressPools.read(decode_yaml(content.encode()))
        except ConfigurationError as error:
            problem = str(error)
        return service_lb.plan(services.store.get(key), find_holders, pools, now, problem)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the changed Service. If an address may have become free, also those that wait for one."""
        waiting: list[str] = []
        if old is not None and set(addresses_of(old)) - set(addresses_of(new or {})):
            waiting = [*map(key_of, list_waiting())]
        is_relevant = any(obj is not None and spec_of(obj).get("type") == "LoadBalancer" for obj in (old, new))
        return [*(own_key(old, new) if is_relevant else ()), *waiting]

    def keys_of_all(old: Object | None, new: Object | None) -> Iterable[str]:
        return map(key_of, list_handled())

    triggers = (Trigger(services, keys_of), Trigger(configuration, keys_of_all))
    return Controller("service-lb-controller", plan, triggers, event_source="service-controller", serial=True)


def _slice_keys(old: Object | None, new: Object | None) -> Iterable[str]:
    """Returns the keys of the Services to which a slice belongs, before and after the change."""
    named = (
        f"{objects.namespace(obj)}/{service}"
        for obj in (old, new)
        if obj is not None and (service := service_name_of(obj))
    )
    return dict.fromkeys(named)


def _parse_selector(service: Object | None) -> Selector | None:
    selector = spec_of(service or {}).get("selector")
    return parse_object({"matchLabels": selector}) if selector else None


def _count_labeled(services: Informer, pods: Informer) -> Callable[[str], int]:
    return lambda key: count_labeled(pods, key.partition("/")[0], _parse_selector(services.store.get(key)))


def _backend_keys(services: Informer) -> KeysOf:
    """Returns a function that finds the Services that select a pod, before or after a change that affects their
    endpoints.
    """
    selecting = Selecting(services)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        pods = [pod for pod in (old, new) if pod is not None and status_of(pod).get("podIP")]  # others are no backends
        if not pods or (len(pods) == 2 and _relevant_fields(pods[0]) == _relevant_fields(pods[1])):
            return ()
        if labels_of(pods[0]) == labels_of(pods[-1]):
            del pods[1:]
        return dict.fromkeys(key for pod in pods for key in selecting.find_keys(objects.namespace(pod), labels_of(pod)))

    return keys_of


def _relevant_fields(pod: Object) -> tuple[Any, ...]:
    status, spec = status_of(pod), spec_of(pod)
    identity = (objects.uid(pod), labels_of(pod), is_deleting(pod), spec.get("nodeName"))
    return (*identity, status.get("podIPs"), status.get("podIP"), status.get("phase"), condition_of(pod, "Ready"))
