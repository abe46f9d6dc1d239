"""Controller of ResourceClaims. Its keys are `pod:NAMESPACE/NAME` and `claim:NAMESPACE/NAME`."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, controller_of, key_of, spec_of, status_of
from k8sfromscratch.api.registry import PODS, RESOURCE_CLAIM_TEMPLATES, RESOURCE_CLAIMS
from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.components.controller_manager.controller import (
    BY_CONTROLLER,
    BY_RESOURCE_CLAIM,
    Context,
    Controller,
    Trigger,
    of_template,
)
from k8sfromscratch.components.controller_manager.decisions.devices import resource_claims
from k8sfromscratch.components.controller_manager.metrics import ClaimMetrics
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import find_claim_names, is_pod_done, list_created_claims, uses_claims
from k8sfromscratch.core.plan import Plan

DELETED_MAX = 500
"""Maximum number of deleted pods that the controller remembers. For other missing pods, it asks the apiserver."""


def resource_claim_controller(context: Context) -> Controller:
    pods, claims = context.informer(PODS), context.informer(RESOURCE_CLAIMS)
    templates = context.informer(RESOURCE_CLAIM_TEMPLATES)
    deleted = RecentCache[str, None](DELETED_MAX)
    """The uids of the last deleted pods with claims."""

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the pod if it may need claims, or its claims if it has ended."""
        pod = new or old or {}
        if not uses_claims(pod):
            return ()
        if new is None:
            deleted.put(objects.uid(pod), None)
        if new is None or is_pod_done(new):
            return [f"claim:{objects.namespace(pod)}/{name}" for name in list_created_claims(pod)]
        is_changed = old is None or (find_claim_names(old), spec_of(old)) != (find_claim_names(new), new["spec"])
        return (f"pod:{key_of(new)}",) if is_changed else ()

    def keys_of_claim(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the claim and its pods. A created claim is not in the status of its pod yet, so also the owner."""
        claim = new or old or {}
        owner = controller_of(claim)
        keys = [f"pod:{key_of(pod)}" for pod in pods.store.by_index(BY_RESOURCE_CLAIM, key_of(claim))]
        if owner is not None and owner["kind"] == PODS.kind:
            keys.append(f"pod:{objects.namespace(claim)}/{owner['name']}")
        return dict.fromkeys([*keys, f"claim:{key_of(claim)}"] if new is not None else keys)

    def keys_of_template(old: Object | None, new: Object | None) -> Iterable[str]:
        users = pods.store.by_index(BY_RESOURCE_CLAIM, of_template(key_of(new))) if new is not None else ()
        return [f"pod:{key_of(pod)}" for pod in users]

    async def plan(key: str, now: datetime) -> Plan:
        kind, _, name = key.partition(":")
        return plan_pod(name) if kind == "pod" else await plan_claim(name)

    def plan_pod(key: str) -> Plan:
        pod = pods.store.get(key)
        if pod is None:
            return Plan()
        namespace = objects.namespace(pod)
        known = {objects.name(claim): claim for claim in claims.store.by_index(BY_CONTROLLER, objects.uid(pod))}
        for name in list_created_claims(pod):
            claim = claims.store.get(f"{namespace}/{name}")
            if claim is not None:
                known[name] = claim
        wanted = {entry.get("resourceClaimTemplateName") for entry in spec_of(pod).get("resourceClaims") or ()}
        found = {name: templates.store.get(f"{namespace}/{name}") for name in wanted if name}
        return resource_claims.plan_pod(pod, known, {name: t for name, t in found.items() if t is not None})

    async def plan_claim(key: str) -> Plan:
        claim = claims.store.get(key)
        if claim is None:
            return Plan()
        consumers = [c for c in status_of(claim).get("reservedFor") or () if c["resource"] == PODS.plural]
        ended = {c["uid"] for c in consumers if not c.get("apiGroup") and await has_ended(objects.namespace(claim), c)}
        reference = controller_of(claim)
        owner = pods.store.get(f"{objects.namespace(claim)}/{reference['name']}") if reference is not None else None
        return resource_claims.plan_claim(claim, ended, owner)

    async def has_ended(namespace: str, consumer: Object) -> bool:
        if consumer["uid"] in deleted:
            return True
        pod = pods.store.get(f"{namespace}/{consumer['name']}")
        if pod is None:  # the cache may lack a new pod
            try:
                pod = await context.client.get(PODS, consumer["name"], namespace)
            except NotFound:
                return True
        return objects.uid(pod) != consumer["uid"] or is_pod_done(pod)

    triggers = (Trigger(pods, keys_of_pod), Trigger(claims, keys_of_claim), Trigger(templates, keys_of_template))
    count_creation = ClaimMetrics(context.registry, claims.store.list).count_creation
    return Controller(
        "resourceclaim-controller", plan, triggers, event_source="resource_claim", count_creation=count_creation
    )
