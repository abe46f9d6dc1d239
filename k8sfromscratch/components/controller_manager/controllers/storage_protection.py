"""Controllers for storage protection: keep claims, volumes and attributes classes while they are in use."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS, VOLUME_ATTRIBUTES_CLASSES
from k8sfromscratch.api.volume_fields import claim_names
from k8sfromscratch.components.controller_manager.controller import (
    BY_CLAIM,
    Context,
    Controller,
    Trigger,
    index_by,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.volumes import storage_protection
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan


def pvc_protection_controller(context: Context) -> Controller:
    claims, pods = context.informer(PERSISTENT_VOLUME_CLAIMS), context.informer(PODS)

    def claims_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the claims of a pod that is new, was deleted or has finished: it may be the first or the last user."""
        present = new if new is not None else old
        if present is None or (old is not None and new is not None and objects.is_pod_active(new)):
            return ()
        return [f"{objects.namespace(present)}/{name}" for name in claim_names(present)]

    async def plan(key: str, now: datetime) -> Plan:
        claim = claims.store.get(key)
        if claim is None or not storage_protection.waits_for_pods(claim):
            protection = storage_protection.plan_claim(claim, ())
            return (
                protection
                if protection.steps
                else storage_protection.plan_usage(claim, pods.store.by_index(BY_CLAIM, key), now)
            )
        users = pods.store.by_index(BY_CLAIM, key)
        if not any(storage_protection.is_claim_used_by(pod, claim) for pod in users):
            users = (await context.client.list(PODS, objects.namespace(claim)))["items"]  # the cache may lack a new pod
        return storage_protection.plan_claim(claim, users)

    return Controller(
        "persistentvolumeclaim-protection-controller", plan, (Trigger(claims, own_key), Trigger(pods, claims_of_pod))
    )


def pv_protection_controller(context: Context) -> Controller:
    volumes = context.informer(PERSISTENT_VOLUMES)

    async def plan(key: str, now: datetime) -> Plan:
        return storage_protection.plan_volume(volumes.store.get(key))

    return Controller("persistentvolume-protection-controller", plan, (Trigger(volumes, own_key),))


def vac_protection_controller(context: Context) -> Controller:
    classes = context.informer(VOLUME_ATTRIBUTES_CLASSES)
    claims, volumes = context.informer(PERSISTENT_VOLUME_CLAIMS), context.informer(PERSISTENT_VOLUMES)
    find_claims, find_volumes = (
        index_by(each, "attributes-class", storage_protection.classes_of) for each in (claims, volumes)
    )

    def left_classes(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the classes that a claim or a volume no longer refers to."""
        return (
            storage_protection.classes_of(old) - (storage_protection.classes_of(new) if new is not None else set())
            if old is not None
            else ()
        )

    async def plan(key: str, now: datetime) -> Plan:
        return storage_protection.plan_class(classes.store.get(key), find_claims(key), find_volumes(key))

    triggers = (Trigger(classes, own_key), Trigger(claims, left_classes), Trigger(volumes, left_classes))
    return Controller("volumeattributesclass-protection-controller", plan, triggers)
