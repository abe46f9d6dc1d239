"""Controller that starts the ingress controller and the volume provisioners when the first object needs them.

The keys are those of the workloads. Ingresses and Gateways are watched only while their controller waits.
"""

from collections.abc import Iterable
from datetime import datetime
from functools import partial

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    DAEMON_SETS,
    DEPLOYMENTS,
    INGRESS_CLASSES,
    INGRESSES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, SHARED_PROVISIONER
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, index_if, own_key
from k8sfromscratch.components.controller_manager.decisions import addon_starter
from k8sfromscratch.components.controller_manager.watches_on_demand import ANY, WatchesOnDemand
from k8sfromscratch.core.network.ingress.references import GATEWAY_CLASSES, GATEWAYS
from k8sfromscratch.core.on_demand import is_waiting
from k8sfromscratch.core.plan import NOTHING, Plan

INGRESS_CONTROLLER = "kube-system/ingress-nginx-controller"
PROVISIONERS = {
    "kube-system/local-path-provisioner": LOCAL_PROVISIONER,
    "kube-system/shared-provisioner": SHARED_PROVISIONER,
}


def addon_starter_controller(context: Context) -> Controller:
    workloads = {INGRESS_CONTROLLER: context.informer(DEPLOYMENTS)}
    workloads |= dict.fromkeys(PROVISIONERS, context.informer(DAEMON_SETS))
    definitions = context.informer(CUSTOM_RESOURCE_DEFINITIONS)
    storage = [context.informer(resource) for resource in (PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES)]
    listers = {
        key: [index_if(informer, name, partial(addon_starter.needs_provisioner, name)) for informer in storage]
        for key, name in PROVISIONERS.items()
    }
    watches = WatchesOnDemand(context.client, context.env, lambda obj: obj)

    def select_workload(old: Object | None, new: Object | None) -> Iterable[str]:
        return workloads.keys() & own_key(old, new) if is_waiting(old) or is_waiting(new) else ()

    def select_waiting(*keys: str) -> Iterable[str]:
        return [key for key in keys if is_waiting(workloads[key].store.get(key))]

    def is_defined(resource: Resource) -> bool:
        definition = definitions.store.get(resource.group_resource)
        return definition is not None and is_condition_true(definition, "Established")

    def read(resource: Resource) -> list[Object] | None:
        return cache.store.list() if (cache := watches.find_cache(resource, "")) else None

    def find_routing_demand() -> str:
        gateway_api = (GATEWAYS, GATEWAY_CLASSES) if is_defined(GATEWAYS) and is_defined(GATEWAY_CLASSES) else ()
        watches.follow(INGRESS_CONTROLLER, "", [(each, ANY) for each in (INGRESSES, INGRESS_CLASSES, *gateway_api)])
        demand = addon_starter.find_ingress_demand(read(INGRESSES) or (), read(INGRESS_CLASSES) or ())
        if demand or not gateway_api or (classes := read(GATEWAY_CLASSES)) is None:
            return demand
        return addon_starter.find_gateway_demand(read(GATEWAYS) or (), classes)

    async def plan(key: str, now: datetime) -> Plan:
        workload = workloads[key].store.get(key)
        if workload is None or not is_waiting(workload):
            watches.follow(key, "", ())
            return NOTHING
        if key == INGRESS_CONTROLLER:
            return addon_starter.plan(DEPLOYMENTS, workload, find_routing_demand())
        list_claims, list_volumes = listers[key]
        return addon_starter.plan(DAEMON_SETS, workload, addon_starter.describe_first(list_claims() or list_volumes()))

    def count_inputs(key: str) -> int:
        return len(read(INGRESSES) or ()) + len(read(GATEWAYS) or ()) if key == INGRESS_CONTROLLER else 0

    triggers = (
        *(Trigger(informer, select_workload) for informer in dict.fromkeys(workloads.values())),
        *(Trigger(informer, lambda old, new: select_waiting(*PROVISIONERS)) for informer in storage),
        Trigger(definitions, lambda old, new: select_waiting(INGRESS_CONTROLLER)),
    )
    return Controller("addon-starter-controller", plan, triggers, count_inputs=count_inputs, background=watches.run)
