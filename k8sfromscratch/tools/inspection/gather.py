"""Reads the objects that an explanation needs, all at once. Resources that the user may not read are left out."""

import asyncio
from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.errors import Forbidden, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    CSI_NODES,
    CSI_STORAGE_CAPACITIES,
    DEVICE_CLASSES,
    DEVICE_TAINT_RULES,
    ENDPOINT_SLICES,
    EVENTS,
    JOBS,
    NAMESPACES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    POD_DISRUPTION_BUDGETS,
    PODS,
    REPLICA_SETS,
    RESOURCE_CLAIM_TEMPLATES,
    RESOURCE_CLAIMS,
    RESOURCE_SLICES,
    SERVICES,
    STATEFUL_SETS,
    STORAGE_CLASSES,
    VOLUME_ATTACHMENTS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.client.resources import Resources
from k8sfromscratch.core.pods.needs import is_waiting
from k8sfromscratch.tools.explain.start_order import DECLARING, list_declared_needs
from k8sfromscratch.tools.explain.types import Snapshot

ALL_NAMESPACES = (
    CSI_DRIVERS,
    CSI_NODES,
    CSI_STORAGE_CAPACITIES,
    DEVICE_CLASSES,
    DEVICE_TAINT_RULES,
    NAMESPACES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    RESOURCE_CLAIMS,
    RESOURCE_SLICES,
    STORAGE_CLASSES,
    VOLUME_ATTACHMENTS,
)
"""Resources that the scheduler reads in all namespaces. Budgets are in the list below, except for a node's pods."""

ONE_NAMESPACE = (
    ENDPOINT_SLICES,
    EVENTS,
    JOBS,
    POD_DISRUPTION_BUDGETS,
    REPLICA_SETS,
    RESOURCE_CLAIM_TEMPLATES,
    SERVICES,
    STATEFUL_SETS,
)

NEEDS_RESOURCES = (*DECLARING, ENDPOINT_SLICES, SERVICES)
"""Resources that the start order depends on, besides the types that annotations name."""


async def read_snapshot(client: Client, namespace: str | None, now: datetime) -> Snapshot:
    """Reads the cluster as an object in `namespace` sees it. None stands for a cluster-scoped object."""
    reader = _Reader(client, namespace)
    await asyncio.gather(reader.read(ALL_NAMESPACES, None), reader.read(ONE_NAMESPACE, namespace))
    if any(map(is_waiting, reader.known.get(PODS, ()))):
        await reader.read_needs()
    return Snapshot(now, reader.known, reader.unreadable)


async def read_needs_snapshot(client: Client, namespace: str | None, now: datetime) -> Snapshot:
    """Reads only the workloads and their needs, in one namespace or in all."""
    reader = _Reader(client, namespace)
    await reader.read_needs()
    return Snapshot(now, reader.known, reader.unreadable)


class _Reader:
    def __init__(self, client: Client, namespace: str | None) -> None:
        self._client, self._namespace = client, namespace
        self.known: dict[Resource, list[Object]] = {}
        self.unreadable: dict[Resource, str] = {}

    async def read(self, resources: Iterable[Resource], scope: str | None) -> None:
        """Lists the resources that were not read yet."""
        new = [resource for resource in resources if resource not in self.known and resource not in self.unreadable]
        await asyncio.gather(*(self._read_one(resource, scope) for resource in new))

    async def _read_one(self, resource: Resource, scope: str | None) -> None:
        try:
            self.known[resource] = await _read_objects(self._client, resource, scope)
        except NotFound as error:  # an older cluster may not serve the resource
            self.unreadable[resource] = error.message
        except Forbidden as error:
            if scope is None and self._namespace and resource.namespaced:
                await self._read_one(resource, self._namespace)
            else:
                self.unreadable[resource] = error.message

    async def read_needs(self) -> None:
        await self.read(NEEDS_RESOURCES, self._namespace)
        declaring = [obj for resource in DECLARING for obj in self.known.get(resource, ())]
        named = {need.group_resource for obj in declaring for need in list_declared_needs(obj)}
        if others := named - {resource.group_resource for resource in (*self.known, *self.unreadable)}:
            served = await Resources(self._client).list_watchable()
            await self.read([served[name] for name in others if name in served], self._namespace)


async def _read_objects(client: Client, resource: Resource, namespace: str | None) -> list[Object]:
    """Lists objects with their kind and version, which the apiserver omits in lists."""
    items = (await client.list(resource, namespace))["items"]
    return [{"apiVersion": resource.api_version, "kind": resource.kind, **item} for item in items]
