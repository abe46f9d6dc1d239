"""Controllers of nodes: health, eviction and cleanup of pods, pod ranges, and cache times of kubelets."""

import asyncio
import logging
import math
from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, key_of, spec_of
from k8sfromscratch.api.registry import DEPLOYMENTS, LEASE_NAMESPACE, LEASES, NODES, PODS, REPLICA_SETS
from k8sfromscratch.client import Informer, TransportError
from k8sfromscratch.components.controller_manager.controller import (
    BY_NODE,
    Context,
    Controller,
    Trigger,
    index_if,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.nodes import (
    agreement,
    node_ipam,
    node_lifecycle,
    node_ttl,
    pod_gc,
    taint_eviction,
    taints,
)
from k8sfromscratch.components.controller_manager.metrics import BackupMetrics
from k8sfromscratch.core import objects
from k8sfromscratch.core.node_failures import WITNESSES_MIN, is_agreed_unreachable, read_suspects, was_running
from k8sfromscratch.core.plan import Emit, Plan

log = logging.getLogger(__name__)

EVERYTHING = "all"
"""The key for plans that cover all objects at once."""
NODE = "node:"
"""Precedes the name of a missing node in the keys of the pod garbage collector."""
LEASE_READ_S = 5.0
"""If the apiserver needs longer for one Lease, kubelets cannot renew theirs reliably either."""

BY_GC_STATE = "gc-state"


class _Heartbeats:
    """Measures how long each node has been silent. A missing or overloaded apiserver must not look like failed nodes:

    silent for half the grace period    read the node's Lease from the apiserver; one node per monitor period
    silent for the whole grace period   read its Lease from the apiserver, because the cache may be behind
    such a read fails                   no node is marked until the next read, one monitor period later
    the next read fails too             the grace period of all nodes starts again

    Upstream reads only its cache. It relies on the loss of its leadership, which restarts all grace periods.
    """

    def __init__(self, context: Context) -> None:
        self.leases = context.informers.get(LEASES, namespace=LEASE_NAMESPACE)
        self.health: dict[str, node_lifecycle.Health] = {}
        self._client, self._clock, self._options = (
            context.informers.client,
            context.env.clock,
            context.options.monitoring,
        )
        self._outage_at: datetime | None = None
        self._next_read_s = 0.0
        self._failed_at_s = -math.inf
        """The end of the last read, if it has failed."""
        self._nodes = context.informer(NODES).store
        self._reports = agreement.Reports()
        context.informer(NODES).add_handler(lambda old, new: self._reports.replace(old, new, self._clock.now()))
        self.leases.add_handler(self._on_lease)

    def _on_lease(self, old: Object | None, new: Object | None) -> None:
        if new is not None and (name := objects.name(new)) in self.health and (node := self._nodes.get(name)):
            self._observe(node, new, self._clock.now())
            if old is not None and spec_of(old).get("renewTime") != spec_of(new).get("renewTime"):
                self._reports.record_renewal(name, self._clock.now())

    def find_lease(self, name: str) -> Object | None:
        return self.leases.store.get(f"{LEASE_NAMESPACE}/{name}")

    def find_witnesses(self, name: str) -> list[str]:
        """Returns the ready peers that report the node, if they are enough and its machine was not shut down."""
        reporting = self._reports.list_witnesses(name)
        found = [peer for peer in reporting if is_condition_true(self._nodes.get(peer) or {}, "Ready")]
        is_agreed = len(found) >= WITNESSES_MIN and was_running(self.find_lease(name))
        return found if is_agreed else []

    async def check(self, node: Object, now: datetime, options: node_lifecycle.Monitoring) -> bool:
        """Updates the node's entry in `health`. Returns False if the node seems silent, but its Lease was not read."""
        name = objects.name(node)
        self._observe(node, self.find_lease(name), now)
        share = 0.5 if self._clock.monotonic() >= self._next_read_s else 1.0
        if not node_lifecycle.is_silent(node, self.health[name], now, options, share=share):
            return True
        if self._clock.monotonic() >= self._failed_at_s + self._options.monitor_period_s:
            if (listed := await self._list_lease(name)) is not None:
                self._observe(node, next(iter(listed), None), now)
                return True
            self._observe(node, None, now)
        return not node_lifecycle.is_silent(node, self.health[name], now, options)

    async def _list_lease(self, name: str) -> list[Object] | None:
        """Returns None if the read fails."""
        self._next_read_s = self._clock.monotonic() + self._options.monitor_period_s
        try:
            async with asyncio.timeout(LEASE_READ_S):
                # Upstream's roles allow the controller manager to list these Leases, but not to get one.
                listed = await self._client.list(LEASES, LEASE_NAMESPACE, field_selector=f"metadata.name={name}")
        except (ApiError, TransportError, TimeoutError) as error:
            log.warning("reading the Lease %s: %s", name, str(error) or "no response")
            if self._clock.monotonic() < self._failed_at_s + self._options.grace_period_s:
                log.warning("all nodes get a new grace period, because the previous read has failed too")
                self._outage_at = self._clock.now()
            self._failed_at_s = self._clock.monotonic()
            return None
        self._failed_at_s = -math.inf
        return list(listed["items"])

    def _observe(self, node: Object, lease: Object | None, now: datetime) -> None:
        observed = node_lifecycle.observe(self.health.get(objects.name(node)), node, lease, now)
        self.health[objects.name(node)] = node_lifecycle.excuse(observed, self._outage_at)


def node_lifecycle_controller(context: Context) -> Controller:
    """Checks every node periodically, since a lease that is *not* renewed causes no event."""
    nodes, pods = context.informer(NODES), context.informer(PODS)
    heartbeats, zones = _Heartbeats(context), node_lifecycle.Zones()
    nodes.add_handler(zones.replace)
    BackupMetrics(context.registry, nodes.store.list)
    references: dict[str, Object] = {}
    """The known nodes, for the event about their removal."""

    def list_pods(node_name: str) -> Iterator[Object]:
        """Reads the pods only if the plan needs them."""
        yield from pods.store.by_index(BY_NODE, node_name)

    async def plan(key: str, now: datetime) -> Plan:
        node = nodes.store.get(key)
        if node is None:
            heartbeats.health.pop(key, None)
            removed, text = references.pop(key, None), f"Node {key} event: Removing Node {key} from Controller"
            return Plan((Emit(removed, "Normal", "RemovingNode", text),) if removed is not None else ())
        is_new, references[key] = key not in references, node
        witnesses = heartbeats.find_witnesses(key)
        monitoring = context.options.monitoring
        if witnesses:
            monitoring = node_lifecycle.shorten_grace(monitoring, heartbeats.find_lease(key))
        if await heartbeats.check(node, now, monitoring):
            health = heartbeats.health[key]
            result = node_lifecycle.plan(node, health, list_pods(key), zones, now, monitoring, witnesses)
        else:
            result = Plan(requeue_after_s=monitoring.monitor_period_s)
        if is_new:
            event = Emit(node, "Normal", "RegisteredNode", f"Node {key} event: Registered Node {key} in Controller")
            result = Plan((event, *result.steps), result.conclude, result.requeue_after_s)
        return result

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the node of a pod that is ready although its node is unreachable."""
        node_name = spec_of(new).get("nodeName") if new is not None and objects.is_pod_ready(new) else None
        node = nodes.store.get(node_name) if node_name else None
        return (node_name,) if node is not None and node_name and taints.ready_taint(node) == taints.UNREACHABLE else ()

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the node, and those that it has begun to report."""
        return (*own_key(old, new), *(read_suspects(new or {}) - read_suspects(old or {})))

    triggers = (Trigger(nodes, keys_of_node), Trigger(pods, keys_of_pod))
    return Controller(
        "node-lifecycle-controller",
        plan,
        triggers,
        reads=(heartbeats.leases,),
        event_source="node-controller",
        serial=True,
    )


def _find_controller(obj: Object | None, candidates: Informer) -> Object | None:
    reference = controller_of(obj or {})
    found = candidates.store.get(f"{objects.namespace(obj)}/{reference['name']}") if obj and reference else None
    return found if found and reference and objects.uid(found) == reference["uid"] else None


def taint_eviction_controller(context: Context) -> Controller:
    nodes, pods = context.informer(NODES), context.informer(PODS)
    replica_sets, deployments = context.informer(REPLICA_SETS), context.informer(DEPLOYMENTS)
    noticed: dict[str, datetime] = {}
    """Pod's key -> when its eviction was first planned."""
    waiting: dict[str, tuple[Object, datetime]] = {}
    """The pods whose toleration ends later and this time, by key."""

    async def plan(key: str, now: datetime) -> Plan:
        pod = pods.store.get(key)
        node = nodes.store.get(spec_of(pod).get("nodeName", "")) if pod is not None else None
        if pod is None or node is None or not taints.no_execute_taints(node):
            noticed.pop(key, None)
            result = Plan()
        else:
            is_early = is_agreed_unreachable(node) and is_replaceable(pod)
            result = taint_eviction.plan(pod, node, noticed.setdefault(key, now), now, is_early=is_early)
            if not result.steps and result.requeue_after_s is None:  # a later taint gets its whole time
                del noticed[key]
        before, due = waiting.pop(key, (None, now))
        if pod is not None and result.requeue_after_s is not None:
            waiting[key] = pod, now + timedelta(seconds=result.requeue_after_s)
        elif before is not None and (now < due or not result.steps):
            return Plan((taint_eviction.report_cancellation(before), *result.steps))
        return result

    def is_replaceable(pod: Object) -> bool:
        replica_set = _find_controller(pod, replica_sets)
        return agreement.is_replaceable(pod, replica_set, _find_controller(replica_set, deployments))

    def read_causes(node: Object) -> object:
        return taints.no_execute_taints(node), is_agreed_unreachable(node)

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        if new is None or (old is not None and read_causes(old) == read_causes(new)):
            return ()
        return [key_of(pod) for pod in pods.store.by_index(BY_NODE, objects.name(new))]

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns a pod on a tainted node, or one whose node was deleted with its taint."""
        pod = new or old or {}
        node = nodes.store.get(spec_of(pod).get("nodeName", ""))
        is_tainted = node is not None and taints.no_execute_taints(node)
        return own_key(old, new) if is_tainted or (noticed and key_of(pod) in noticed) else ()

    triggers = (Trigger(nodes, keys_of_node), Trigger(pods, keys_of_pod))
    return Controller("taint-eviction-controller", plan, triggers, reads=(replica_sets, deployments))


def pod_gc_controller(context: Context) -> Controller:
    nodes, pods = context.informer(NODES), context.informer(PODS)
    pods.store.add_indexers({BY_GC_STATE: lambda pod: (state,) if (state := pod_gc.find_state(pod)) else ()})
    missing_since: dict[str, datetime] = {}

    async def plan(key: str, now: datetime) -> Plan:
        return plan_periodic(now) if key == EVERYTHING else await plan_missing(key.removeprefix(NODE), now)

    def plan_periodic(now: datetime) -> Plan:
        threshold, found = (
            context.options.terminated_pod_threshold,
            pods.store.by_index(BY_GC_STATE, pod_gc.TERMINATING),
        )
        names = {spec_of(pod).get("nodeName", "") for pod in found}
        present = {name: node for name in names if (node := nodes.store.get(name)) is not None}
        if 0 < threshold < len(found) + pods.store.count(BY_GC_STATE, pod_gc.FINISHED):
            found += pods.store.by_index(BY_GC_STATE, pod_gc.FINISHED)
        result = pod_gc.plan(found, present, (), now, terminated_threshold=threshold)
        return replace(result, is_routine=not result.steps)

    async def plan_missing(name: str, now: datetime) -> Plan:
        if nodes.store.get(name) is not None or not pods.store.count(BY_NODE, name):
            missing_since.pop(name, None)
            return Plan()
        left_s = pod_gc.QUARANTINE_S - (now - missing_since.setdefault(name, now)).total_seconds()
        if left_s > 0 or await exists(name):
            return Plan(requeue_after_s=left_s if left_s > 0 else pod_gc.PERIOD_S)
        return pod_gc.plan(pods.store.by_index(BY_NODE, name), {}, {name}, now, terminated_threshold=0)

    async def exists(name: str) -> bool:
        try:
            await context.client.get(NODES, name)
        except NotFound:
            return False
        return True

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns a node that was removed, or that is no longer missing. A fenced one must not wait for the period."""
        name = objects.name(new or old or {})
        if new is not None and taints.has_out_of_service(new) and name not in missing_since:
            return (EVERYTHING,)
        return (NODE + name,) if new is None or name in missing_since else ()

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        name = spec_of(new or old or {}).get("nodeName")
        if not name:
            return ()
        if (node := nodes.store.get(name)) is None:
            return (NODE + name,)
        return (EVERYTHING,) if new is not None and is_deleting(new) and taints.has_out_of_service(node) else ()

    triggers = (Trigger(nodes, keys_of_node), Trigger(pods, keys_of_pod))
    return Controller("pod-garbage-collector-controller", plan, triggers, first_keys=(EVERYTHING,), serial=True)


def node_ipam_controller(context: Context) -> Controller:
    nodes = context.informer(NODES)
    list_waiting = index_if(nodes, "without-range", node_ipam.is_waiting)
    pools = [node_ipam.FreeRanges(pool, context.options.service_ranges) for pool in context.options.pools]
    for pool in pools:
        nodes.add_handler(pool.replace)

    async def plan(key: str, now: datetime) -> Plan:
        return node_ipam.plan(list_waiting(), pools)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Triggers a plan for a node without a range, and for a removed node, whose range is free."""
        return (EVERYTHING,) if new is None or not spec_of(new).get("podCIDR") else ()

    return Controller("node-ipam-controller", plan, (Trigger(nodes, keys_of),), serial=True)


def ttl_controller(context: Context) -> Controller:
    nodes = context.informer(NODES)

    async def plan(key: str, now: datetime) -> Plan:
        return node_ttl.plan(nodes.store.get(key), len(nodes.store))

    return Controller("ttl-controller", plan, (Trigger(nodes, own_key),))
