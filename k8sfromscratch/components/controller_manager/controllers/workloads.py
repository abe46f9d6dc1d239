"""Controllers for Deployments, ReplicaSets, ReplicationControllers, DaemonSets and StatefulSets."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, controller_of, key_of, labels_of, spec_of
from k8sfromscratch.api.registry import (
    CONTROLLER_REVISIONS,
    DAEMON_SETS,
    DEPLOYMENTS,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    STATEFUL_SETS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import Selector, parse_object
from k8sfromscratch.client import Informer
from k8sfromscratch.client.selecting import Selecting
from k8sfromscratch.component_base.long_work import call_on_loop
from k8sfromscratch.components.controller_manager.controller import (
    BY_CONTROLLER,
    BY_NODE,
    BY_REPLICA_STATE,
    Context,
    Controller,
    InNamespace,
    Trigger,
    candidates,
    count_dependents,
    count_labeled,
    decide,
    dependent_keys,
    find_labeled,
    find_orphans,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.nodes import taints
from k8sfromscratch.components.controller_manager.decisions.workloads import (
    daemonset,
    deployment,
    replica_counts,
    replicaset,
    statefulset,
)
from k8sfromscratch.components.controller_manager.decisions.workloads.config_history import hold
from k8sfromscratch.components.controller_manager.decisions.workloads.daemon_backoff import Failure, update_failures
from k8sfromscratch.components.controller_manager.decisions.workloads.daemon_nodes import node_name_of
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_revisions, deployment_sizes
from k8sfromscratch.core.plan import Plan


def deployment_controller(context: Context) -> Controller:
    deployments, sets, pods = context.informer(DEPLOYMENTS), context.informer(REPLICA_SETS), context.informer(PODS)

    def pods_of(replica_set: Object) -> Sequence[Object]:
        return call_on_loop(pods.store.by_index, BY_CONTROLLER, objects.uid(replica_set))

    def recreated_keys(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the Deployment of a pod that has ended or is being deleted, if the Deployment uses Recreate.

        Such a Deployment waits for the end of its last old pod.
        """
        if old is None or (new is not None and objects.is_pod_active(new)):
            return ()
        owner = controller_of(old)
        replica_set = sets.store.get(f"{objects.namespace(old)}/{owner['name']}") if owner is not None else None
        owner = controller_of(replica_set) if replica_set is not None else None
        found = deployments.store.get(f"{objects.namespace(old)}/{owner['name']}") if owner is not None else None
        return (key_of(found),) if found is not None and deployment_sizes.is_recreate(found) else ()

    async def plan(key: str, now: datetime) -> Plan:
        found_deployment = hold(deployments.store.get(key))
        if found_deployment is None:
            return Plan()
        name = await decide(deployment_revisions.new_set_name, found_deployment)
        namesake = sets.store.get(f"{objects.namespace(found_deployment)}/{name}")
        return await decide(
            deployment.plan, found_deployment, candidates(sets, found_deployment), namesake, pods_of, now
        )

    triggers = (
        Trigger(deployments, own_key),
        Trigger(sets, dependent_keys(DEPLOYMENTS, deployments)),
        Trigger(pods, recreated_keys),
    )
    return Controller("deployment-controller", plan, triggers)


def replicaset_controller(context: Context) -> Controller:
    return _replicas_controller(context, "replicaset-controller", REPLICA_SETS)


def replicationcontroller_controller(context: Context) -> Controller:
    return _replicas_controller(context, "replicationcontroller-controller", REPLICATION_CONTROLLERS)


def _replicas_controller(context: Context, name: str, resource: Resource) -> Controller:
    sets, pods = context.informer(resource), context.informer(PODS)

    def related(replica_set: Object) -> list[Object]:
        """Returns the active pods of all ReplicaSets of the same Deployment."""
        owner = controller_of(replica_set)
        siblings = sets.store.by_index(BY_CONTROLLER, owner["uid"]) if owner is not None else []
        return [
            pod
            for sibling in siblings
            for pod in pods.store.by_index(BY_CONTROLLER, objects.uid(sibling))
            if objects.is_pod_active(pod)
        ]

    async def plan(key: str, now: datetime) -> Plan:
        replica_set = sets.store.get(key)
        if replica_set is None:
            return Plan()
        counts = replica_counts.read_counts(replica_set, partial(pods.store.count, BY_REPLICA_STATE))
        if counts is not None:
            orphans = find_orphans(pods, replica_set)
            quick_plan = replicaset.plan_by_counts(replica_set, counts, orphans, now, resource=resource)
            if quick_plan is not None:
                return quick_plan
        near = candidates(pods, replica_set)
        return await decide(replicaset.plan, replica_set, near, related(replica_set), now, resource=resource)

    triggers = (Trigger(sets, own_key), Trigger(pods, dependent_keys(resource, sets)))
    return Controller(name, plan, triggers, count_inputs=count_dependents(sets, pods))


def daemonset_controller(context: Context) -> Controller:
    sets, pods, nodes, revisions = (
        context.informer(resource) for resource in (DAEMON_SETS, PODS, NODES, CONTROLLER_REVISIONS)
    )
    failures: dict[str, dict[str, Failure]] = {}
    keys_of_dependent = dependent_keys(DAEMON_SETS, sets)
    selecting = Selecting(sets, lambda daemon_set: (_read_node_selector(daemon_set),), is_global=True)

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the DaemonSets of a node that was added or removed, or in which a field has changed that decides where
        pods run.
        """
        if old is not None and new is not None and _placement_fields(old) == _placement_fields(new):
            return ()
        on_node = pods.store.by_index(BY_NODE, objects.name(new or old or {}))
        return dict.fromkeys(
            [
                *(key for node in (old, new) if node is not None for key in selecting.find_keys("", labels_of(node))),
                *(key for pod in on_node if controller_of(pod) is not None for key in keys_of_dependent(None, pod)),
            ]
        )

    def find_nodes(daemon_set: Object, near: Iterable[Object]) -> list[Object]:
        """Returns the nodes that may match the DaemonSet's `nodeSelector`, and those that have one of its pods."""
        found = {objects.name(node): node for node in find_labeled(nodes, "", _parse_node_selector(daemon_set))}
        others = (nodes.store.get(name) for name in {*map(node_name_of, near)} - found.keys())
        return [*found.values(), *filter(None, others)]

    def count_nodes(key: str) -> int:
        daemon_set = sets.store.get(key)
        return count_labeled(nodes, "", _parse_node_selector(daemon_set)) if daemon_set is not None else 0

    async def plan(key: str, now: datetime) -> Plan:
        daemon_set, known = sets.store.get(key), failures.pop(key, {})
        if daemon_set is None:
            return Plan()
        own, namesakes = _find_revisions(revisions, daemon_set)
        near = candidates(pods, daemon_set)
        owned = pods.store.by_index(BY_CONTROLLER, objects.uid(daemon_set))
        failures[key] = update_failures(known, daemon_set, owned, now)
        return await decide(
            daemonset.plan,
            hold(daemon_set, own),
            near,
            own,
            namesakes,
            find_nodes(daemon_set, near),
            failures[key],
            now,
        )

    triggers = (
        Trigger(sets, own_key),
        Trigger(pods, keys_of_dependent),
        Trigger(nodes, keys_of_node),
        Trigger(revisions, keys_of_dependent),
    )
    return Controller("daemonset-controller", plan, triggers, count_inputs=count_nodes)


def _read_node_selector(daemon_set: Object) -> Object:
    return {"matchLabels": spec_of(spec_of(daemon_set)["template"]).get("nodeSelector") or {}}


def _parse_node_selector(daemon_set: Object) -> Selector | None:
    return parse_object(_read_node_selector(daemon_set))


def statefulset_controller(context: Context) -> Controller:
    sets, pods, claims, revisions = (
        context.informer(resource) for resource in (STATEFUL_SETS, PODS, PERSISTENT_VOLUME_CLAIMS, CONTROLLER_REVISIONS)
    )
    selecting = Selecting(sets)

    async def plan(key: str, now: datetime) -> Plan:
        stateful_set = sets.store.get(key)
        if stateful_set is None:
            return Plan()
        own, namesakes = _find_revisions(revisions, stateful_set)
        near = InNamespace(claims, objects.namespace(stateful_set))
        return await decide(
            statefulset.plan, hold(stateful_set, own), candidates(pods, stateful_set), near, own, namesakes, now
        )

    def keys_of_claim(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the StatefulSets that may need a new claim after this one was deleted."""
        if old is None or new is not None:
            return ()
        return selecting.find_keys(objects.namespace(old), labels_of(old))

    triggers = (
        Trigger(sets, own_key),
        Trigger(pods, dependent_keys(STATEFUL_SETS, sets)),
        Trigger(revisions, dependent_keys(STATEFUL_SETS, sets)),
        Trigger(claims, keys_of_claim),
    )
    return Controller("statefulset-controller", plan, triggers, count_inputs=count_dependents(sets, pods))


def _find_revisions(informer: Informer, owner: Object) -> tuple[list[Object], Mapping[str, Object]]:
    """Returns the ControllerRevisions that the owner controls or could adopt, and all in its namespace by name."""
    return candidates(informer, owner), InNamespace(informer, objects.namespace(owner))


def _placement_fields(node: Object) -> tuple[Any, ...]:
    return (labels_of(node), taints.taints_of(node), objects.uid(node))
