"""Controller for the status of PodDisruptionBudgets, which limits evictions."""

from collections.abc import Iterable, Sequence
from datetime import datetime

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, controller_of, key_of, labels_of, spec_of
from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    POD_DISRUPTION_BUDGETS,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    STATEFUL_SETS,
)
from k8sfromscratch.api.selectors.labels import Selector, parse_object
from k8sfromscratch.client import Informer
from k8sfromscratch.client.selecting import Selecting
from k8sfromscratch.components.controller_manager.controller import (
    Context,
    Controller,
    Trigger,
    count_labeled,
    decide,
    find_labeled,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.workloads import disruption
from k8sfromscratch.components.controller_manager.decisions.workloads.disruption import Scales
from k8sfromscratch.components.controller_manager.discovery import find_by_kind
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan

# Kinds with `spec.replicas`.
_OWNERS = (REPLICATION_CONTROLLERS, REPLICA_SETS, STATEFUL_SETS, DEPLOYMENTS)

POD = "pod:"
"""Precedes the key of a pod. All other keys are those of budgets."""


def disruption_controller(context: Context) -> Controller:
    budgets, pods = context.informer(POD_DISRUPTION_BUDGETS), context.informer(PODS)
    owners = {(resource.api_version, resource.kind): context.informer(resource) for resource in _OWNERS}
    selectors = Selecting(budgets, _list_selectors)

    def find_budgets(pod: Object | None) -> list[Object]:
        return selectors.find(objects.namespace(pod), labels_of(pod)) if pod else []

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        selecting = find_budgets(new)
        keys = dict.fromkeys(map(key_of, [*find_budgets(old), *selecting]))
        if new is not None and (len(selecting) > 1 or disruption.find_pending_disruption(new)):
            return [*keys, POD + key_of(new)]
        return keys

    def parse_selector(key: str) -> Selector | None:
        return parse_object(spec_of(budgets.store.get(key) or {}).get("selector"))

    async def plan(key: str, now: datetime) -> Plan:
        if key.startswith(POD):
            pod = pods.store.get(key.removeprefix(POD))
            return disruption.plan_pod(pod, find_budgets(pod), now)
        budget = budgets.store.get(key)
        if budget is None:
            return Plan()
        selector = parse_selector(key)
        labeled = find_labeled(pods, objects.namespace(budget), selector)
        mine = [pod for pod in labeled if selector is not None and selector.matches(labels_of(pod))]
        scales = await _read_scales(context, owners, mine) if disruption.needs_scales(budget) else Scales({})
        return await decide(disruption.plan, budget, mine, scales, now)

    triggers = (Trigger(budgets, own_key), Trigger(pods, keys_of_pod))
    return Controller(
        "disruption-controller",
        plan,
        triggers,
        reads=tuple(owners.values()),
        event_source="controllermanager",
        count_inputs=lambda key: count_labeled(pods, key.partition("/")[0], parse_selector(key)),
    )


def _list_selectors(budget: Object) -> Iterable[Object]:
    """An empty selector selects all pods, and a missing one no pod."""
    selector = spec_of(budget).get("selector")
    return () if selector is None else (selector,)


async def _read_scales(context: Context, owners: dict[tuple[str, str], Informer], pods: Sequence[Object]) -> Scales:
    """Returns the replicas of the pods' controllers. Reads each controller only once."""
    replicas: dict[str, int] = {}
    seen: set[str] = set()
    for pod in pods:
        reference = controller_of(pod)
        if reference is None or reference["uid"] in seen:
            continue
        seen.add(reference["uid"])
        top = reference
        if (top["apiVersion"], top["kind"]) in owners:
            owner = _find_owner(owners, pod, top)
            above = controller_of(owner) if owner is not None else None
            if owner is not None and above is not None and above["kind"] == DEPLOYMENTS.kind:
                owner, top = _find_owner(owners, pod, above), above
            if owner is None:
                return Scales(replicas, f'found no controllers for pod "{objects.name(pod)}"')
            replicas[top["uid"]] = int(spec_of(owner).get("replicas", 1))
            continue
        try:
            replicas[top["uid"]] = await _read_scale_subresource(context, objects.namespace(pod), top)
        except ApiError as error:
            return Scales(replicas, str(error))
    return Scales(replicas)


def _find_owner(owners: dict[tuple[str, str], Informer], pod: Object, reference: Object) -> Object | None:
    informer = owners.get((reference["apiVersion"], reference["kind"]))
    owner = informer.store.get(f"{objects.namespace(pod)}/{reference['name']}") if informer is not None else None
    return owner if owner is not None and objects.uid(owner) == reference["uid"] else None


async def _read_scale_subresource(context: Context, namespace: str, reference: Object) -> int:
    """Returns the replicas of an owner of any kind, from its scale subresource. Raises ApiError."""
    group = reference["apiVersion"].rpartition("/")[0]
    resource = await find_by_kind(context.client, group, reference["kind"])
    if resource is None:
        raise ApiError(f'no matches for kind "{reference["kind"]}" in version "{reference["apiVersion"]}"')
    try:
        scale = await context.client.get(resource, reference["name"], namespace, subresource="scale")
    except ApiError as error:
        if error.http_code == 404:
            raise ApiError(f"{resource.group_resource} does not implement the scale subresource") from error
        raise
    return int(spec_of(scale).get("replicas", 0))
