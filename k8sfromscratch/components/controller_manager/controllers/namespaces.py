"""Controllers for namespaces: deletion of their contents, the default service account, and the CA bundle."""

import asyncio
from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.errors import ApiError, MethodNotAllowed, NotFound
from k8sfromscratch.api.objects import Object, is_deleting
from k8sfromscratch.api.registry import CONFIG_MAPS, NAMESPACES, SERVICE_ACCOUNTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import TransportError
from k8sfromscratch.components.controller_manager.controller import Context, Controller, KeysOf, Trigger, own_key
from k8sfromscratch.components.controller_manager.discovery import discover
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers import namespace
from k8sfromscratch.core.controllers.identity import serviceaccount
from k8sfromscratch.core.controllers.namespace import Content
from k8sfromscratch.core.controllers.plan import Plan

PARALLEL_LISTS_MAX = 10
"""Maximum number of concurrent list requests for one namespace."""


def namespace_controller(context: Context) -> Controller:
    namespaces = context.informer(NAMESPACES)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        return (objects.name(new),) if new is not None and is_deleting(new) else ()

    async def plan(key: str, now: datetime) -> Plan:
        deleted_namespace = namespaces.store.get(key)
        if deleted_namespace is None or not is_deleting(deleted_namespace):
            return Plan()
        served = await discover(context.client)
        semaphore = asyncio.Semaphore(PARALLEL_LISTS_MAX)

        unlisted: list[str] = []

        async def read_content(resource: Resource) -> Content:
            async with semaphore:
                try:
                    listed = await context.metadata_client.list(resource, key)
                except (NotFound, MethodNotAllowed):
                    return Content(resource, ())  # no longer served, so there are no objects
                except (ApiError, TransportError) as error:
                    # For example, its conversion webhook is down. The controller still deletes all other contents.
                    unlisted.append(f"{resource.group_resource}: {error}")
                    return Content(resource, ())
            return Content(resource, listed["items"])

        listable = [
            resource
            for resource in served.resources
            if resource.namespaced and {"list", "deletecollection"} <= set(resource.verbs)
        ]
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(read_content(resource)) for resource in listable]
        contents = [task.result() for task in tasks]
        return namespace.plan(
            deleted_namespace,
            contents,
            served.failed,
            now,
            settle_s=context.options.namespace_settle_s,
            unlisted=sorted(unlisted),
        )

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
