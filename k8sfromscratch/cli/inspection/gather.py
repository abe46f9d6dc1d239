"""Reads the objects that an explanation needs, all at once. Resources that the user may not read are left out."""

import asyncio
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
from k8sfromscratch.core.explain.types import Snapshot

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


async def read_snapshot(client: Client, namespace: str | None, now: datetime) -> Snapshot:
    """Reads the cluster as an object in `namespace` sees it. None stands for a cluster-scoped object."""
    known: dict[Resource, list[Object]] = {}
    unreadable: dict[Resource, str] = {}

    async def read(resource: Resource, scope: str | None) -> None:
        try:
            known[resource] = await _read_objects(client, resource, scope)
        except NotFound as error:  # an older cluster may not serve the resource
            unreadable[resource] = error.message
        except Forbidden as error:
            if scope is None and namespace and resource.namespaced:
                await read(resource, namespace)
            else:
                unreadable[resource] = error.message

    await asyncio.gather(
        *(read(resource, None) for resource in ALL_NAMESPACES),
        *(read(resource, namespace) for resource in ONE_NAMESPACE),
    )
    return Snapshot(now, known, unreadable)


async def _read_objects(client: Client, resource: Resource, namespace: str | None) -> list[Object]:
    """Lists objects with their kind and version, which the apiserver omits in lists."""
    items = (await client.list(resource, namespace))["items"]
    return [{"apiVersion": resource.api_version, "kind": resource.kind, **item} for item in items]
