"""Controller for ResourceQuotas: counts the usage again after objects are deleted, and periodically."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.errors import MethodNotAllowed, NotFound
from k8sfromscratch.api.objects import Object, key_of, spec_of, status_of
from k8sfromscratch.api.registry import PODS, RESOURCE_QUOTAS, RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Informer
from k8sfromscratch.component_base.long_work import offload
from k8sfromscratch.components.controller_manager.controller import (
    BY_NAMESPACE,
    Context,
    Controller,
    KeysOf,
    Trigger,
    count_in_namespace,
    own_key,
)
from k8sfromscratch.components.controller_manager.decisions import resource_quota
from k8sfromscratch.components.controller_manager.discovery import discover
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan
from k8sfromscratch.core.quota.usage import PodUsages

_BUILT_IN = {resource.group_resource: resource for resource in RESOURCES}


def resourcequota_controller(context: Context) -> Controller:
    """Uses caches for the most common kinds. For all others, it lists the metadata for each count."""
    quotas = context.informer(RESOURCE_QUOTAS)
    watched = {resource: context.informer(resource) for resource in resource_quota.WATCHED}
    last_usages = PodUsages()

    async def plan(key: str, now: datetime) -> Plan:
        nonlocal last_usages
        quota = quotas.store.get(key)
        if quota is None:
            last_usages = PodUsages()
            return Plan()
        namespace = objects.namespace(quota)
        present: dict[Resource, Sequence[Object]] = {}
        for resource in await _find_resources(context, resource_quota.limited_kinds(quota)):
            if resource in watched:
                present[resource] = watched[resource].store.by_index(BY_NAMESPACE, namespace)
            else:
                present[resource] = await _list_metadata(context, resource, namespace)
        resync_s = resource_quota.RESYNC_S if present.keys() <= watched.keys() else resource_quota.UNWATCHED_RESYNC_S
        usages = PodUsages(last_usages)
        planned = await offload(resource_quota.plan, quota, present, now, resync_s=resync_s, measure=usages.measure)
        if PODS in present:
            usages.finish()
            last_usages = usages
        return planned

    return Controller(
        "resourcequota-controller",
        plan,
        _build_triggers(quotas, watched),
        count_inputs=count_in_namespace(watched[PODS]),
    )


def _build_triggers(quotas: Informer, watched: Mapping[Resource, Informer]) -> tuple[Trigger, ...]:
    def quota_keys(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the key of a new or deleted quota, or of one with new limits.

        Ignores usage changes, which admission writes for each object.
        """
        if (
            old is not None
            and new is not None
            and spec_of(old) == spec_of(new)
            and status_of(old).get("hard") == status_of(new).get("hard")
        ):
            return ()
        return own_key(old, new)

    def changed_keys(resource: Resource) -> KeysOf:
        uses = resource_quota.WATCHED[resource]

        def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
            """Returns the keys of the quotas whose usage may have changed without admission."""
            if old is None or (new is not None and uses(old) == uses(new)):
                return ()
            quotas_in_namespace = quotas.store.by_index(BY_NAMESPACE, objects.namespace(old))
            return [key_of(quota) for quota in resource_quota.quotas_for(quotas_in_namespace, resource)]

        return keys_of

    changes = (Trigger(informer, changed_keys(resource)) for resource, informer in watched.items())
    return (Trigger(quotas, quota_keys), *changes)


async def _find_resources(context: Context, kinds: frozenset[str]) -> list[Resource]:
    """Returns the resources of these kinds.

    Reads custom resources from the apiserver, and omits kinds that it does not serve.
    """
    known = [_BUILT_IN[name] for name in sorted(kinds) if name in _BUILT_IN]
    others = kinds - _BUILT_IN.keys()
    served = (await discover(context.client)).resources if others else ()
    return known + [resource for resource in served if resource.group_resource in others]


async def _list_metadata(context: Context, resource: Resource, namespace: str) -> Sequence[Object]:
    if not resource.namespaced:
        return ()
    try:
        return list((await context.metadata_client.list(resource, namespace))["items"])
    except (NotFound, MethodNotAllowed):
        return ()  # no longer served, so there are no objects
