"""Watches the objects of the Gateway API. Their definitions (CRDs) can be installed, updated or removed at any time."""

import asyncio
import logging
from collections.abc import Callable, Sequence

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.registry import NAMESPACES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.shapes import API_RESOURCE_LIST
from k8sfromscratch.client import Client, Informer, Informers
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.network.ingress.references import (
    CONTROLLER,
    GATEWAY_CLASSES,
    GATEWAYS,
    GRANTS,
    GROUP,
    OLD_GRANTS,
)

log = logging.getLogger(__name__)

DISCOVER_S = 3.0
"""Time between two requests for the list of installed definitions."""
SYNC_S = 10.0
HTTP_ROUTES = Resource(GROUP, "v1", "HTTPRoute", "httproutes")
GRPC_ROUTES = Resource(GROUP, "v1", "GRPCRoute", "grpcroutes")
TLS_ROUTES = Resource(GROUP, "v1", "TLSRoute", "tlsroutes")
REQUIRED = (GATEWAY_CLASSES, GATEWAYS, HTTP_ROUTES)
ROUTES = {resource.kind: resource for resource in (HTTP_ROUTES, GRPC_ROUTES, TLS_ROUTES)}


class GatewayApi:
    """The present objects. `on_change` is called after each change."""

    def __init__(self, client: Client, env: Env, on_change: Callable[[], None]) -> None:
        self._client, self._env, self._on_change = client, env, on_change
        self._informers: dict[Resource, Informer] = {}
        self._synced = asyncio.Event()

    @property
    def is_installed(self) -> bool:
        return bool(self._informers)

    def list(self, *resources: Resource) -> list[Object]:
        """Returns all objects of these resources, without those whose definition is missing."""
        return [item for found in resources if found in self._informers for item in self._informers[found].store.list()]

    def list_own_classes(self) -> Sequence[Object]:
        return [item for item in self.list(GATEWAY_CLASSES) if item["spec"]["controllerName"] == CONTROLLER]

    def list_own_gateways(self) -> Sequence[Object]:
        names = {item["metadata"]["name"] for item in self.list_own_classes()}
        return [item for item in self.list(GATEWAYS) if item["spec"]["gatewayClassName"] in names]

    def labels_of(self, namespace: str) -> dict[str, str]:
        found = self._informers[NAMESPACES].store.get(namespace) or {"metadata": {}}
        return labels_of(found)

    async def wait_synced(self) -> None:
        """Returns when all objects are known, or after SYNC_S, because Ingresses must not wait for Gateways longer."""
        try:
            async with asyncio.timeout(SYNC_S):
                await self._synced.wait()
        except TimeoutError:
            log.warning("the objects of the Gateway API cannot be read; starting without them")

    async def run(self) -> None:
        """Watches the installed kinds until canceled."""
        served: frozenset[Resource] | None = None
        while True:
            async with asyncio.TaskGroup() as tasks:
                watching = None if served is None else tasks.create_task(self._watch(served))
                while (found := await self._discover()) in (None, served):
                    await asyncio.sleep(DISCOVER_S)
                if watching is not None:
                    watching.cancel()
            served = found
            log.info("Gateway API: %s", ", ".join(sorted(item.kind for item in served or ())) or "not installed")

    async def _watch(self, served: frozenset[Resource]) -> None:
        if not served:
            self._informers = {}
            self._synced.set()
            self._on_change()
            return
        informers = Informers(self._client, self._env)
        found = {resource: informers.get(resource) for resource in (*served, NAMESPACES)}
        for informer in found.values():
            informer.add_handler(lambda old, new: self._on_change())
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(informers.run())
            await informers.wait_synced()
            self._informers = found
            self._synced.set()
            self._on_change()

    async def _discover(self) -> frozenset[Resource] | None:
        """Returns the installed kinds: an empty set if a required one is missing, or None if the request fails."""
        try:
            names = await self._read_names("v1")
            if not {resource.plural for resource in REQUIRED} <= names:
                return frozenset()
            found = {item for item in (*REQUIRED, *ROUTES.values(), GRANTS) if item.plural in names}
            if GRANTS not in found and OLD_GRANTS.plural in await self._read_names("v1beta1"):
                found.add(OLD_GRANTS)
            return frozenset(found)
        except (ApiError, TransportError) as error:
            log.warning("cannot read which kinds of the Gateway API are installed: %s", error)
            return None

    async def _read_names(self, version: str) -> set[str]:
        """Raises ApiError or TransportError if the apiserver does not return the list."""
        try:
            listed = await self._client.get_document(f"/apis/{GROUP}/{version}", API_RESOURCE_LIST)
        except NotFound:
            return set()
        return {item["name"] for item in listed.get("resources") or ()}
