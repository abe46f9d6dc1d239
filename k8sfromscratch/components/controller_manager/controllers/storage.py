"""Controllers that give claims their volumes. `core.volumes` describes the steps and the other components."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, annotations_of, controller_of, key_of
from k8sfromscratch.api.registry import NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS, STORAGE_CLASSES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import split_key
from k8sfromscratch.components.controller_manager.controller import (
    BY_CLAIM,
    BY_CLASS_IF_UNBOUND,
    Context,
    Controller,
    Trigger,
    index_by,
    index_if,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions.volumes import (
    claim_binder,
    ephemeral_volume,
    volume_binder,
    volume_expander,
)
from k8sfromscratch.components.controller_manager.decisions.volumes.claim_binder import Surroundings
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan


def volume_binder_controller(context: Context) -> Controller:
    """Binds claims to volumes. Keys with a slash are claims, all others are volumes."""
    claims, volumes = context.informer(PERSISTENT_VOLUME_CLAIMS), context.informer(PERSISTENT_VOLUMES)
    classes, pods, nodes = context.informer(STORAGE_CLASSES), context.informer(PODS), context.informer(NODES)
    list_marked = index_if(classes, "default", lambda each: annotations_of(each).keys() & volume_fields.DEFAULT_CLASS)
    list_naming = index_by(claims, "volume-name", lambda claim: filter(None, [claim["spec"].get("volumeName")]))

    async def plan(key: str, now: datetime) -> Plan:
        return plan_claim(key, format_time(now)) if "/" in key else await plan_volume(key, now)

    def plan_claim(key: str, now: str) -> Plan:
        claim = claims.store.get(key)
        if claim is None:
            return Plan()
        own_class = classes.store.get(volume_fields.storage_class_of(claim))
        around = Surroundings(
            named=volumes.store.get(claim["spec"].get("volumeName") or ""),
            reserved=volumes.store.by_index(BY_CLAIM, key),
            free=volumes.store.by_index(BY_CLASS_IF_UNBOUND, volume_fields.storage_class_of(claim)),
            classes={
                objects.name(storage_class): storage_class
                for storage_class in filter(
                    None, [own_class, classes.store.get(volume_fields.SHARED_CLASS), *list_marked()]
                )
            },
            pods=pods.store.by_index(BY_CLAIM, key),
        )
        return claim_binder.plan(claim, around, now)

    async def plan_volume(name: str, now: datetime) -> Plan:
        volume = volumes.store.get(name)
        if volume is None:
            return Plan()
        reference = volume_fields.claim_ref(volume) or {}
        key = f"{reference.get('namespace')}/{reference.get('name')}"
        claim = claims.store.get(key)
        if volume_binder.is_claim_missing(volume, claim):
            claim = await read_claim(key)
        planned = volume_binder.plan(volume, claim, format_time(now))
        if planned.steps:
            return planned
        return volume_binder.plan_local_deletion(volume, lambda node: nodes.store.get(node) is not None, now) or planned

    async def read_claim(key: str) -> Object | None:
        namespace, name = split_key(key)
        try:
            return await context.client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
        except NotFound:
            return None

    def keys_of_claim(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the claim, and the volumes whose phase depends on it."""
        key = key_of(new or old or {})
        return [key, *(objects.name(volume) for volume in volumes.store.by_index(BY_CLAIM, key))]

    def keys_of_volume(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the claims that name the volume, the volume, and the claim in its `claimRef` or those that may want it.

        The order lets a bound claim restore a removed `claimRef` before another claim takes its data.
        """
        volume = new or old or {}
        keys = [*map(key_of, list_naming(objects.name(volume))), objects.name(volume)]
        reference = volume_fields.claim_ref(volume)
        if reference is not None:
            return [*keys, f"{reference.get('namespace')}/{reference.get('name')}"]
        return [*keys, *map(key_of, claims.store.by_index(BY_CLASS_IF_UNBOUND, volume_fields.storage_class_of(volume)))]

    def keys_of_class(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the unbound claims of the class, and those without a class, for which it may be the new default."""
        if new is None:
            return ()
        return [
            key_of(claim)
            for name in (objects.name(new), "")
            for claim in claims.store.by_index(BY_CLASS_IF_UNBOUND, name)
        ]

    triggers = (Trigger(claims, keys_of_claim), Trigger(volumes, keys_of_volume), Trigger(classes, keys_of_class))
    return Controller(
        "persistentvolume-binder-controller",
        plan,
        triggers,
        reads=(pods, nodes),
        event_source="persistentvolume-controller",
    )


def ephemeral_volume_controller(context: Context) -> Controller:
    pods, claims = context.informer(PODS), context.informer(PERSISTENT_VOLUME_CLAIMS)

    def keys_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        return own_key(old, new) if new is not None and any(volume_fields.claim_names(new).values()) else ()

    def owner_of_claim(old: Object | None, new: Object | None) -> Iterable[str]:
        """If a claim was deleted, returns the pod that owned it, because the pod needs a new claim."""
        owner = controller_of(old) if old is not None and new is None else None
        return (f"{objects.namespace(old)}/{owner['name']}",) if old and owner and owner["kind"] == "Pod" else ()

    async def plan(key: str, now: datetime) -> Plan:
        pod = pods.store.get(key)
        if pod is None:
            return Plan()
        names = volume_fields.claim_names(pod)
        existing = {name: claims.store.get(f"{objects.namespace(pod)}/{name}") for name in names}
        return ephemeral_volume.plan(pod, {name: claim for name, claim in existing.items() if claim is not None})

    triggers = (Trigger(pods, keys_of_pod), Trigger(claims, owner_of_claim))
    return Controller("ephemeral-volume-controller", plan, triggers, event_source="ephemeral_volume")


def volume_expander_controller(context: Context) -> Controller:
    claims, volumes = context.informer(PERSISTENT_VOLUME_CLAIMS), context.informer(PERSISTENT_VOLUMES)

    def find_volume(claim: Object | None) -> Object | None:
        return volumes.store.get(claim["spec"].get("volumeName") or "") if claim is not None else None

    async def plan(key: str, now: datetime) -> Plan:
        claim = claims.store.get(key)
        return volume_expander.plan(claim, find_volume(claim), now)

    def keys_of_larger(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns a claim that requests more than before. Ours may also have grown while no controller ran."""
        if new is None:
            return ()
        is_larger = old is not None and volume_fields.requested_size(new) > volume_fields.requested_size(old)
        return (key_of(new),) if is_larger or volume_expander.is_local(find_volume(new)) else ()

    triggers = (Trigger(claims, keys_of_larger),)
    return Controller("persistentvolume-expander-controller", plan, triggers, event_source="volume_expand")
