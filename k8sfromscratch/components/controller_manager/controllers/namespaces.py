"""Controllers for namespaces: deletion of their contents, the default service account, and the CA bundle."""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime

from k8sfromscratch.api.errors import ApiError, MethodNotAllowed, NotFound
from k8sfromscratch.api.objects import Object, is_deleting
from k8sfromscratch.api.registry import CONFIG_MAPS, NAMESPACES, SERVICE_ACCOUNTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import TransportError
from k8sfromscratch.components.controller_manager.controller import Context, Controller, KeysOf, Trigger, own_key
from k8sfromscratch.components.controller_manager.decisions import namespace
from k8sfromscratch.components.controller_manager.decisions.namespace import Content
from k8sfromscratch.components.controller_manager.discovery import discover
from k8sfromscratch.core import objects
from k8sfromscratch.core.identity import serviceaccount
from k8sfromscratch.core.plan import Plan

PARALLEL_LISTS_MAX = 10
"""Maximum number of concurrent list requests for one namespace."""
READ_ALL_S = 60.0
"""A namespace can wait for a pod or a finalizer for days. Meanwhile, all other resources are read only at this interval."""


@dataclass
class _Reading:
    """The contents of one namespace, and the errors of reading them."""

    context: Context
    name: str
    began: datetime
    contents: dict[str, Content] = field(default_factory=dict)
    undiscovered: tuple[str, ...] = ()
    unlisted: list[str] = field(default_factory=list)

    async def read_all(self) -> None:
        served = await discover(self.context.client)
        self.undiscovered = served.failed
        await self._read(
            each for each in served.resources if each.namespaced and {"list", "deletecollection"} <= set(each.verbs)
        )

    async def refresh(self, now: datetime) -> bool:
        """Reads only the objects that must disappear next. Returns whether that suffices, because some remain."""
        if self.undiscovered or self.unlisted or not 0 <= (now - self.began).total_seconds() < READ_ALL_S:
            return False
        awaited = [each.resource for each in namespace.select_next([*self.contents.values()])]
        await self._read(awaited)
        return any(self.contents[each.group_resource].objects for each in awaited)

    async def _read(self, resources: Iterable[Resource]) -> None:
        semaphore = asyncio.Semaphore(PARALLEL_LISTS_MAX)

        async def read_content(resource: Resource) -> Content:
            async with semaphore:
                try:
                    listed = await self.context.metadata_client.list(resource, self.name)
                except (NotFound, MethodNotAllowed):
                    return Content(resource, ())  # no longer served, so there are no objects
                except (ApiError, TransportError) as error:
                    # For example, its conversion webhook is down. The controller still deletes all other contents.
                    self.unlisted.append(f"{resource.group_resource}: {error}")
                    return Content(resource, ())
            return Content(resource, listed["items"])

        async with asyncio.TaskGroup() as group:
            tasks = {each.group_resource: group.create_task(read_content(each)) for each in resources}
        self.contents |= {name: task.result() for name, task in tasks.items()}


def namespace_controller(context: Context) -> Controller:
    namespaces, readings = context.informer(NAMESPACES), dict[str, _Reading]()

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        return (objects.name(new),) if new is not None and is_deleting(new) else ()

    async def plan(key: str, now: datetime) -> Plan:
        deleted_namespace, reading = namespaces.store.get(key), readings.pop(key, None)
        if deleted_namespace is None or not is_deleting(deleted_namespace):
            return Plan()
        if reading is None or not await reading.refresh(now):
            reading = _Reading(context, key, now)
            await reading.read_all()
        result = namespace.plan(
            deleted_namespace,
            [*reading.contents.values()],
            reading.undiscovered,
            now,
            settle_s=context.options.namespace_settle_s,
            unlisted=sorted(reading.unlisted),
        )
        if result.requeue_after_s is not None:
            readings[key] = reading
        return result

    return Controller("namespace-controller", plan, (Trigger(namespaces, keys_of),))


def serviceaccount_controller(context: Context) -> Controller:
    namespaces, accounts = context.informer(NAMESPACES), context.informers.get(SERVICE_ACCOUNTS)

    async def plan(key: str, now: datetime) -> Plan:
        return serviceaccount.plan_default_account(
            namespaces.store.get(key), accounts.store.get(f"{key}/{serviceaccount.DEFAULT_ACCOUNT}")
        )

    return Controller(
        "serviceaccount-controller",
        plan,
        (Trigger(namespaces, own_key), Trigger(accounts, _namespace_when_named(serviceaccount.DEFAULT_ACCOUNT))),
    )


def root_ca_controller(context: Context) -> Controller:
    namespaces = context.informer(NAMESPACES)
    published = context.informers.get(CONFIG_MAPS, field_selector=f"metadata.name={serviceaccount.ROOT_CA}")

    async def plan(key: str, now: datetime) -> Plan:
        return serviceaccount.plan_root_ca(
            namespaces.store.get(key), published.store.get(f"{key}/{serviceaccount.ROOT_CA}"), context.options.root_ca
        )

    triggers = (Trigger(namespaces, own_key), Trigger(published, _namespace_when_named(serviceaccount.ROOT_CA)))
    return Controller("root-ca-certificate-publisher-controller", plan, triggers)


def _namespace_when_named(name: str) -> KeysOf:
    """Returns a function that finds the namespace of a changed object if the object has this name."""

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        present = new if new is not None else old
        return (objects.namespace(present),) if present is not None and objects.name(present) == name else ()

    return keys_of
