"""Controllers of nodes: health, eviction and cleanup of pods, pod ranges, and cache times of kubelets."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.registry import LEASES, NODES, PODS
from k8sfromscratch.components.controller_manager.controller import BY_NODE, Context, Controller, Trigger, own_key
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.nodes import node_ipam, node_lifecycle, node_ttl, pod_gc, taint_eviction, taints
from k8sfromscratch.core.controllers.plan import Emit, Plan

LEASE_NAMESPACE = "kube-node-lease"
EVERYTHING = "all"
"""The key for plans that cover all objects at once."""


def node_lifecycle_controller(context: Context) -> Controller:
    """Checks every node once per `--node-monitor-period`, since a lease that is *not* renewed causes no event."""
    nodes, pods = context.informer(NODES), context.informer(PODS)
    leases = context.informers.get(LEASES, namespace=LEASE_NAMESPACE)
    health: dict[str, node_lifecycle.Health] = {}
    references: dict[str, Object] = {}
    """The known nodes, for the event about their removal."""

    async def plan(key: str, now: datetime) -> Plan:
        node = nodes.store.get(key)
        if node is None:
            health.pop(key, None)
            removed, text = references.pop(key, None), f"Node {key} event: Removing Node {key} from Controller"
            return Plan((Emit(removed, "Normal", "RemovingNode", text),) if removed is not None else ())
        is_new, references[key] = key not in health, node
        health[key] = node_lifecycle.observe(health.get(key), node, leases.store.get(f"{LEASE_NAMESPACE}/{key}"), now)
        result = node_lifecycle.plan(
            node, health[key], pods.store.by_index(BY_NODE, key), nodes.store.list(), now, context.options.monitoring
        )
        if is_new:
            event = Emit(node, "Normal", "RegisteredNode", f"Node {key} event: Registered Node {key} in Controller")
            result = Plan((event, *result.steps), result.conclude, result.requeue_after_s)
        return result

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the node of a pod that is ready although its node is unreachable."""
        node_name = spec_of(new).get("nodeName") if new is not None and objects.is_pod_ready(new) else None
        node = nodes.store.get(node_name) if node_name else None
        return (node_name,) if node is not None and node_name and taints.ready_taint(node) == taints.UNREACHABLE else ()

    triggers = (Trigger(nodes, own_key), Trigger(pods, keys_of_pod))
    return Controller(
        "node-lifecycle-controller", plan, triggers, reads=(leases,), event_source="node-controller", serial=True
    )


def taint_eviction_controller(context: Context) -> Controller:
    nodes, pods = context.informer(NODES), context.informer(PODS)
    noticed: dict[str, datetime] = {}
    """Pod's key -> when a taint without `timeAdded` was first seen."""
    waiting: dict[str, tuple[Object, datetime]] = {}
    """The pods whose toleration ends later and this time, by key."""

    async def plan(key: str, now: datetime) -> Plan:
        pod = pods.store.get(key)
        node = nodes.store.get(spec_of(pod).get("nodeName", "")) if pod is not None else None
        if pod is None or node is None or not taints.no_execute_taints(node):
            noticed.pop(key, None)
            result = Plan()
        else:
            result = taint_eviction.plan(pod, node, noticed.setdefault(key, now), now)
        before, due = waiting.pop(key, (None, now))
        if pod is not None and result.requeue_after_s is not None:
            waiting[key] = pod, now + timedelta(seconds=result.requeue_after_s)
        elif before is not None and (now < due or not result.steps):
            return Plan((taint_eviction.report_cancellation(before), *result.steps))
        return result

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        if new is None or (old is not None and taints.no_execute_taints(old) == taints.no_execute_taints(new)):
            return ()
        return [key_of(pod) for pod in pods.store.by_index(BY_NODE, objects.name(new))]

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        present = new if new is not None else old
        node = nodes.store.get(spec_of(present).get("nodeName", "")) if present is not None else None
        return own_key(old, new) if node is not None and taints.no_execute_taints(node) else ()

    return Controller("taint-eviction-controller", plan, (Trigger(nodes, keys_of_node), Trigger(pods, keys_of_pod)))


def pod_gc_controller(context: Context) -> Controller:
    nodes, pods = context.informer(NODES), context.informer(PODS)
    missing: dict[str, datetime] = {}

    async def plan(key: str, now: datetime) -> Plan:
        present = {objects.name(node): node for node in nodes.store.list()}
        all_pods = pods.store.list()
        node_names = {spec_of(pod).get("nodeName", "") for pod in all_pods} - {""}
        for name in [name for name in missing if name in present or name not in node_names]:
            del missing[name]
        for name in node_names - present.keys():
            missing.setdefault(name, now)
        overdue = sorted(
            name for name, since in missing.items() if now - since >= timedelta(seconds=pod_gc.QUARANTINE_S)
        )
        gone = {name for name in overdue if not await exists(name)}
        threshold = context.options.terminated_pod_threshold
        result = pod_gc.plan(all_pods, present, gone, now, terminated_threshold=threshold)
        return replace(result, is_routine=not missing and not result.steps)

    async def exists(name: str) -> bool:
        try:
            await context.client.get(NODES, name)
        except NotFound:
            return False
        return True

    def keys_of_removed(old: Object | None, new: Object | None) -> Iterable[str]:
        return (EVERYTHING,) if new is None else ()

    triggers = (Trigger(nodes, keys_of_removed),)
    return Controller(
        "pod-garbage-collector-controller", plan, triggers, reads=(pods,), first_keys=(EVERYTHING,), serial=True
    )


def node_ipam_controller(context: Context) -> Controller:
    nodes = context.informer(NODES)

    async def plan(key: str, now: datetime) -> Plan:
        return node_ipam.plan(nodes.store.list(), context.options.pools, context.options.service_ranges)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Triggers a plan for a node without a range, and for a removed node, whose range is free."""
        return (EVERYTHING,) if new is None or not spec_of(new).get("podCIDR") else ()

    return Controller("node-ipam-controller", plan, (Trigger(nodes, keys_of),), serial=True)


def ttl_controller(context: Context) -> Controller:
    nodes = context.informer(NODES)

    async def plan(key: str, now: datetime) -> Plan:
        return node_ttl.plan(nodes.store.get(key), len(nodes.store))

    return Controller("ttl-controller", plan, (Trigger(nodes, own_key),))
