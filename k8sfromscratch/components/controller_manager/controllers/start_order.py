"""Controller that releases pods when their needs are met. A key is a namespace with waiting pods."""

import math
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, ENDPOINT_SLICES, PODS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client.resources import Resources
from k8sfromscratch.components.controller_manager.controller import Context, Controller, InNamespace, Trigger
from k8sfromscratch.components.controller_manager.decisions import start_order
from k8sfromscratch.components.controller_manager.watches_on_demand import WatchesOnDemand, keep_identity
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.service_endpoints import service_name_of
from k8sfromscratch.core.plan import Emit, Plan
from k8sfromscratch.core.pods.needs import Need, is_waiting

WAITING = "waiting"
"""Index of the pods behind the gate, by namespace."""

REPORT_S = 600.0
"""An unchanged reason is reported again after about this time, because events expire."""
SEARCH_S = 5.0
"""Time between two searches for a type that the apiserver does not serve, or for a missing workload."""


class StartOrder:
    def __init__(self, context: Context) -> None:
        self._context = context
        resources = (PODS, SERVICES, ENDPOINT_SLICES, *start_order.OWNERS.values())
        self.shared = {resource.group_resource: context.informer(resource) for resource in resources}
        self._pods = self.shared[PODS.group_resource].store
        self._pods.add_indexers({WAITING: lambda pod: (objects.namespace(pod),) if is_waiting(pod) else ()})
        self.watches = WatchesOnDemand(context.client, context.env, _keep_status)
        self._served: dict[str, Resource] = {}
        self._inputs: dict[str, set[tuple[str, str]]] = {}
        """For each namespace with waiting pods, the group resources and names of the objects that can release them."""
        self._reported: dict[str, dict[tuple[str, str], float]] = {}
        """For each namespace, the time of the last event by the pod's uid and the message."""

    def count_waiting(self, namespace: str) -> int:
        return self._pods.count(WAITING, namespace)

    def find_keys(self, resource: Resource, old: Object | None, new: Object | None) -> Iterable[str]:
        obj = new or old or {}
        namespace = objects.namespace(obj)
        if resource is PODS and (is_waiting(obj) or (self._inputs and is_waiting(old or obj))):
            return (namespace,)
        if namespace not in self._inputs:
            return ()
        is_slice = resource is ENDPOINT_SLICES
        changed = (SERVICES.plural, service_name_of(obj)) if is_slice else (resource.group_resource, objects.name(obj))
        return (namespace,) if changed in self._inputs[namespace] else ()

    def forget_types(self, old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns all keys after a change of a CustomResourceDefinition."""
        self._served = {}
        return list(self._inputs)

    async def plan(self, namespace: str, now: datetime) -> Plan:
        known: dict[str, Mapping[str, Object]] = {
            group_resource: InNamespace(informer, namespace) for group_resource, informer in self.shared.items()
        }
        waits = self._assess(namespace, known)
        others = [finding.need for wait in waits for finding in wait.unmet if finding.need.group_resource not in known]
        served = await self._find_types(others)
        wanted = [(served[need.group_resource], need.name) for need in others if need.group_resource in served]
        self.watches.follow(namespace, namespace, wanted)
        caches = {name: self.watches.find_cache(resource, namespace) for name, resource in served.items()}
        if others:
            known |= {name: InNamespace(cache, namespace) for name, cache in caches.items() if cache is not None}
            waits = self._assess(namespace, known)
        events = []
        if None not in caches.values():  # otherwise, the filled cache causes the next plan
            events = self._select_new(namespace, start_order.list_events(start_order.NeedGraph(waits, known)))
        is_watched = len(wanted) == len(others) and not any(wait.problem for wait in waits)
        return start_order.plan(waits, events, REPORT_S if is_watched else SEARCH_S)

    def _assess(self, namespace: str, known: start_order.Known) -> list[start_order.Wait]:
        """Checks the waiting pods, and records which objects must trigger the next plan."""
        waits = start_order.assess(self._pods.by_index(WAITING, namespace), known)
        self._inputs[namespace] = {
            *((finding.need.group_resource, finding.need.name) for wait in waits for finding in wait.unmet),
            *(
                (start_order.OWNERS[owner["apiVersion"], owner["kind"]].group_resource, objects.name(owner))
                for wait in waits
                for owner in wait.owners
            ),
        }
        if not waits:
            del self._inputs[namespace]
        return waits

    async def _find_types(self, needs: Sequence[Need]) -> dict[str, Resource]:
        """Returns the types of the needs that can be watched in a namespace. Raises ApiError or TransportError.

        Only the plural counts, because the apiserver has checked the user's rights for the name in the annotation.
        """
        if any(need.group_resource not in self._served for need in needs):
            self._served = await Resources(self._context.client).list_watchable()
        names = (need.group_resource for need in needs)
        return {name: self._served[name] for name in names if name in self._served}

    def _select_new(self, namespace: str, events: Sequence[Emit]) -> list[Emit]:
        now_s, before = self._context.env.clock.monotonic(), self._reported.pop(namespace, {})
        selected = []
        for event in events:
            key = (objects.uid(event.about), event.message)
            is_due = now_s - before.get(key, -math.inf) >= REPORT_S / 2
            self._reported.setdefault(namespace, {})[key] = now_s if is_due else before[key]
            selected += [event] if is_due else []
        return selected


def _keep_status(obj: Object) -> Object:
    return {**keep_identity(obj), "status": obj.get("status")}


def start_order_controller(context: Context) -> Controller:
    order = StartOrder(context)
    triggers = (
        *(Trigger(informer, partial(order.find_keys, informer.resource)) for informer in order.shared.values()),
        Trigger(context.informer(CUSTOM_RESOURCE_DEFINITIONS), order.forget_types),
    )
    return Controller(
        "start-order-controller", order.plan, triggers, count_inputs=order.count_waiting, background=order.watches.run
    )
