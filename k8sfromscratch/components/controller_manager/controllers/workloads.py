"""Controllers for Deployments, ReplicaSets, ReplicationControllers, DaemonSets and StatefulSets."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, controller_of, key_of, labels_of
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
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.client import Informer
from k8sfromscratch.components.controller_manager.controller import (
    BY_CONTROLLER,
    BY_NAMESPACE,
    BY_REPLICA_STATE,
    Context,
    Controller,
    InNamespace,
    Trigger,
    candidates,
    count_dependents,
    dependent_keys,
    orphans_of,
    own_key,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.nodes import taints
from k8sfromscratch.core.controllers.plan import Plan
from k8sfromscratch.core.controllers.workloads import (
    daemonset,
    deployment,
    deployment_revisions,
    deployment_sizes,
    replica_counts,
    replicaset,
    statefulset,
)
from k8sfromscratch.core.controllers.workloads.config_history import hold
from k8sfromscratch.core.controllers.workloads.daemon_backoff import Failure, update_failures


def deployment_controller(context: Context) -> Controller:
    deployments, sets, pods = context.informer(DEPLOYMENTS), context.informer(REPLICA_SETS), context.informer(PODS)

    def pods_of(replica_set: Object) -> Sequence[Object]:
        return pods.store.by_index(BY_CONTROLLER, objects.uid(replica_set))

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
        namesake = sets.store.get(
            f"{objects.namespace(found_deployment)}/{deployment_revisions.new_set_name(found_deployment)}"
        )
        return deployment.plan(found_deployment, candidates(sets, found_deployment), namesake, pods_of, now)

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
            orphans = pods.store.by_index(BY_CONTROLLER, orphans_of(objects.namespace(replica_set)))
            quick_plan = replicaset.plan_by_counts(replica_set, counts, orphans, now, resource=resource)
            if quick_plan is not None:
                return quick_plan
        return replicaset.plan(replica_set, candidates(pods, replica_set), related(replica_set), now, resource=resource)

    triggers = (Trigger(sets, own_key), Trigger(pods, dependent_keys(resource, sets)))
    return Controller(name, plan, triggers, count_inputs=count_dependents(sets, pods))


def daemonset_controller(context: Context) -> Controller:
    sets, pods, nodes, revisions = (
        context.informer(resource) for resource in (DAEMON_SETS, PODS, NODES, CONTROLLER_REVISIONS)
    )
    failures: dict[str, dict[str, Failure]] = {}

    def keys_of_node(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns all DaemonSets if a node was added or removed, or if a field has changed that decides where
        pods run.
        """
        if old is not None and new is not None and _placement_fields(old) == _placement_fields(new):
            return ()
        return [key_of(daemon_set) for daemon_set in sets.store.list()]

    async def plan(key: str, now: datetime) -> Plan:
        daemon_set, known = sets.store.get(key), failures.pop(key, {})
        if daemon_set is None:
            return Plan()
        own, namesakes = _find_revisions(revisions, daemon_set)
        near = candidates(pods, daemon_set)
        owned = pods.store.by_index(BY_CONTROLLER, objects.uid(daemon_set))
        failures[key] = update_failures(known, daemon_set, owned, now)
        return daemonset.plan(hold(daemon_set, own), near, own, namesakes, nodes.store.list(), failures[key], now)

    triggers = (
        Trigger(sets, own_key),
        Trigger(pods, dependent_keys(DAEMON_SETS, sets)),
        Trigger(nodes, keys_of_node),
        Trigger(revisions, dependent_keys(DAEMON_SETS, sets)),
    )
    return Controller("daemonset-controller", plan, triggers, count_inputs=lambda key: len(nodes.store))


def statefulset_controller(context: Context) -> Controller:
    sets, pods, claims, revisions = (
        context.informer(resource) for resource in (STATEFUL_SETS, PODS, PERSISTENT_VOLUME_CLAIMS, CONTROLLER_REVISIONS)
    )

    async def plan(key: str, now: datetime) -> Plan:
        stateful_set = sets.store.get(key)
        if stateful_set is None:
            return Plan()
        own, namesakes = _find_revisions(revisions, stateful_set)
        near = InNamespace(claims, objects.namespace(stateful_set))
        return statefulset.plan(hold(stateful_set, own), candidates(pods, stateful_set), near, own, namesakes, now)

    def keys_of_claim(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the StatefulSets that may need a new claim after this one was deleted."""
        if old is None or new is not None:
            return ()
        in_namespace = sets.store.by_index(BY_NAMESPACE, objects.namespace(old))
        return [key_of(owner) for owner in in_namespace if matches(objects.selector(owner), labels_of(old))]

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
