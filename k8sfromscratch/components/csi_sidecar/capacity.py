"""Reports how much space the driver has, so that the scheduler selects nodes with enough of it.

Reports once per minute, and at once after a change of the StorageClasses or of the nodes that the driver runs on. Without
a report, the scheduler finds no node for new volumes.
"""

import asyncio
import logging
from collections.abc import Iterable
from contextlib import suppress

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CSI_NODES, CSI_STORAGE_CAPACITIES, NODES, STORAGE_CLASSES
from k8sfromscratch.client import TransportError
from k8sfromscratch.components.csi_sidecar.context import Context
from k8sfromscratch.components.csi_sidecar.decisions import storage_capacity
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import (
    Segments,
    find_topologies,
    list_driver_parameters,
)
from k8sfromscratch.node_interfaces.csi.driver import DriverError

log = logging.getLogger(__name__)

PERIOD_S = 60.0
"""Upstream's interval."""
RETRY_S = 5.0
"""Pause after an error."""

Place = tuple[Object, Segments]
"""A StorageClass and a topology. Each has its own CSIStorageCapacity."""


class CapacityReporter:
    def __init__(self, context: Context, namespace: str) -> None:
        """`namespace` gets the CSIStorageCapacity objects."""
        self._context, self._namespace = context, namespace
        informers = context.informers
        self._classes, self._nodes = informers.get(STORAGE_CLASSES), informers.get(NODES)
        self._csi_nodes = informers.get(CSI_NODES)
        manager = f"csi-sidecar-{context.node_name}" if context.node_name else "csi-sidecar"
        self._labels = {storage_capacity.DRIVER: context.features.name, storage_capacity.MANAGER: manager}
        self._has_changes = asyncio.Event()

    async def run(self) -> None:
        """Runs until canceled. The caches must be filled."""
        for informer in (self._classes, self._nodes, self._csi_nodes):
            informer.add_handler(lambda old, new: self._has_changes.set())
        while True:
            places, pause_s = self._list_places(), PERIOD_S
            try:
                await self._report(places)
            except (ApiError, TransportError, DriverError) as error:
                log.warning("cannot report the storage capacity: %s", error)
                pause_s = RETRY_S
            with suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._wait_for_other_places(places)

    async def _wait_for_other_places(self, places: list[Place]) -> None:
        """Ignores changes such as the heartbeats of nodes."""
        while self._list_places() == places:
            self._has_changes.clear()
            await self._has_changes.wait()

    async def _report(self, places: list[Place]) -> None:
        client = self._context.client
        selector = ",".join(f"{key}={value}" for key, value in self._labels.items())
        listed = await client.list(CSI_STORAGE_CAPACITIES, self._namespace, label_selector=selector)
        old = {found["metadata"]["name"]: found for found in listed["items"]}
        for place in places:
            wanted = await self._read_capacity(*place)
            known = old.pop(wanted["metadata"]["name"], None)
            if known is None:
                await client.create(CSI_STORAGE_CAPACITIES, wanted)
            elif not storage_capacity.is_same(known, wanted):
                version = known["metadata"]["resourceVersion"]
                metadata = {**wanted["metadata"], "resourceVersion": version}
                await client.update(CSI_STORAGE_CAPACITIES, {**wanted, "metadata": metadata})
        for name in old:
            await client.delete(CSI_STORAGE_CAPACITIES, name, self._namespace)

    async def _read_capacity(self, storage_class: Object, segments: Segments) -> Object:
        answer = await self._context.driver.call(
            "Controller",
            "GetCapacity",
            parameters=list_driver_parameters(storage_class),
            accessible_topology={"segments": segments},
        )
        name, size_max_bytes = storage_class["metadata"]["name"], answer.maximum_volume_size.value
        return storage_capacity.build_capacity(
            self._labels, self._namespace, name, segments, answer.available_capacity, size_max_bytes
        )

    def _list_places(self) -> list[Place]:
        driver = self._context.features.name
        classes = [found for found in self._classes.store.list() if found["provisioner"] == driver]
        return [(found, segments) for found in classes for segments in self._list_topologies()]

    def _list_topologies(self) -> Iterable[Segments]:
        """Returns each topology once, or only that of this node."""
        nodes = {node["metadata"]["name"]: node for node in self._nodes.store.list()}
        found = find_topologies(self._context.features.name, nodes, self._csi_nodes.store.list())
        node_name = self._context.node_name
        if node_name:
            return [found[node_name]] if node_name in found else []
        return {tuple(segments.items()): segments for segments in found.values()}.values()
