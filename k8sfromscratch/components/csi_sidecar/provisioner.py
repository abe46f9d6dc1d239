"""Creates CSI volumes for claims, and deletes them after their claims.

    claims, volumes ──► name of the volume ──► queue ──► CreateVolume ─► PersistentVolume
                                                     └─► DeleteVolume ─► PersistentVolume without finalizer

A killed provisioner must not leave a volume without an object. The claim therefore has a finalizer as long as the driver
may have created a volume that has no PersistentVolume yet:

    finalizer on the claim ─► CreateVolume ─► PersistentVolume ─► claim without the finalizer

The next process repeats CreateVolume, even if the claim was deleted. The driver recognizes the call by the volume's name.
A volume whose claim is gone is then deleted like any other.
"""

import logging
from contextlib import suppress
from typing import Any

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.errors import AlreadyExists, ApiError, NotFound
from k8sfromscratch.api.objects import Object, annotations_of, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import (
    CSI_NODES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    STORAGE_CLASSES,
)
from k8sfromscratch.client import TransportError
from k8sfromscratch.client.finalizers import add_finalizer, remove_finalizer
from k8sfromscratch.components.csi_sidecar.context import Context, create_worker, has_new_request
from k8sfromscratch.components.csi_sidecar.decisions import csi_provisioning
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import CreatedVolume, ParameterError, Topology
from k8sfromscratch.components.csi_sidecar.decisions.snapshots import MANAGED_BY
from k8sfromscratch.components.csi_sidecar.snapshot_kinds import CONTENTS, SNAPSHOTS
from k8sfromscratch.core.pods.node_selection import is_selected_by_volume
from k8sfromscratch.core.volumes.provisioning import FINALIZER, must_create, must_delete, volume_name
from k8sfromscratch.node_interfaces.csi.driver import DriverError

log = logging.getLogger(__name__)

CREATION_FINALIZER = "k8sfromscratch.io/volume-creation"


class Provisioner:
    def __init__(self, context: Context) -> None:
        self._context = context
        informers = context.informers
        self._claims = informers.get(PERSISTENT_VOLUME_CLAIMS, indexers={"volume": lambda o: (volume_name(o),)})
        self._volumes, self._classes = informers.get(PERSISTENT_VOLUMES), informers.get(STORAGE_CLASSES)
        self._nodes, self._csi_nodes = informers.get(NODES), informers.get(CSI_NODES)
        self._worker = create_worker("provisioner", context.env, self._sync)

    async def run(self) -> None:
        """Runs until canceled. The caches must be filled."""
        self._claims.add_handler(self._on_claim)
        self._volumes.add_handler(self._on_volume)
        await self._worker.run()

    def _on_claim(self, old: Object | None, new: Object | None) -> None:
        claim = new or old or {}
        annotations = annotations_of(claim)
        is_ours = any(annotations.get(key) == self._context.features.name for key in volume_fields.PROVISIONERS)
        is_new = new is None or has_new_request(old, new) or annotations_of(old or {}) != annotations
        if is_ours and is_new:
            self._worker.queue.add(volume_name(claim))

    def _on_volume(self, old: Object | None, new: Object | None) -> None:
        if new is not None and annotations_of(new).get(volume_fields.PROVISIONED_BY) == self._context.features.name:
            self._worker.queue.add(new["metadata"]["name"])

    async def _sync(self, name: str) -> None:
        driver, volume = self._context.features.name, self._volumes.store.get(name)
        claim = next(iter(self._claims.store.by_index("volume", name)), None)
        is_started = claim is not None and CREATION_FINALIZER in (claim["metadata"].get("finalizers") or ())
        if volume is not None:
            if claim is not None and is_started and self._is_on_this_node(claim):
                await self._finish(claim)
            if must_delete(volume, driver) and await self._context.is_responsible(volume):
                await self._delete(volume)
            return
        storage_class = self._classes.store.get(volume_fields.storage_class_of(claim)) if claim is not None else None
        if claim is None or not (is_started or must_create(claim, storage_class, driver)):
            return
        if storage_class is None:
            text = (
                f'storageclass.storage.k8s.io "{volume_fields.storage_class_of(claim)}" not found: it was deleted while the'
                " driver created the volume. Create it again, so that the volume is found"
            )
            self._context.events.event(claim, "Warning", "ProvisioningFailed", text)
            raise ParameterError(text)
        if is_started:
            if self._is_on_this_node(claim):
                await self._create(claim, storage_class)
            return
        if not csi_provisioning.is_source_supported(claim):
            text = "Assuming an external populator will provision the volume"
            self._context.events.event(claim, "Normal", "Provisioning", text)
            return
        if self._context.node_name:
            await self._place(claim, storage_class)
        else:
            await self._create(claim, storage_class)

    async def _place(self, claim: Object, storage_class: Object) -> None:
        """Selects the node of a volume, or creates the volume if this node is selected. The scheduler follows a change."""
        node_name = self._context.node_name
        selected = annotations_of(claim).get(volume_fields.SELECTED_NODE)
        source_node = await self._find_source_node(claim)
        if source_node and not self._allows(storage_class, source_node):
            text = f"the data source is on the node {source_node}, which the allowedTopologies of the class exclude"
            self._context.events.event(claim, "Warning", "ProvisioningFailed", text)
            raise ParameterError(text)
        if source_node and source_node != selected:
            await self._write_node(claim, source_node)
        elif selected == node_name:
            await self._create(claim, storage_class)
        elif selected is None and self._allows(storage_class, node_name):
            await self._write_node(claim, node_name)  # the first node that succeeds creates the volume

    def _allows(self, storage_class: Object, node_name: str) -> bool:
        """Raises ParameterError for an unknown node, so that the claim is tried again."""
        node = self._nodes.store.get(node_name)
        if node is None:
            raise ParameterError(f"the node {node_name} does not exist")
        return csi_provisioning.allows_node(storage_class, node)

    async def _find_source_node(self, claim: Object) -> str | None:
        """Returns the node with the claim's data source. `_find_source` reports a source that is missing or not ready."""
        source, namespace = csi_provisioning.find_source(claim), claim["metadata"]["namespace"]
        if source is None:
            return None
        (kind, name), client = source, self._context.client
        with suppress(NotFound):
            if kind == "PersistentVolumeClaim":
                original = await client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
                volume = await client.get(
                    PERSISTENT_VOLUMES, original["spec"].get("volumeName") or volume_name(original)
                )
                nodes = [key_of(node) for node in self._nodes.store.list() if is_selected_by_volume(node, volume)]
                return nodes[0] if len(nodes) == 1 else None
            if bound := status_of(await client.get(SNAPSHOTS, name, namespace)).get("boundVolumeSnapshotContentName"):
                return labels_of(await client.get(CONTENTS, bound)).get(MANAGED_BY)
        return None

    def _is_on_this_node(self, claim: Object) -> bool:
        """Returns whether this process creates the volume of a claim whose creation has started."""
        node_name = self._context.node_name
        return not node_name or annotations_of(claim).get(volume_fields.SELECTED_NODE) == node_name

    async def _write_node(self, claim: Object, node_name: str) -> None:
        """Selects a node for the claim. Raises Conflict if the claim has changed."""
        annotations = {**annotations_of(claim), volume_fields.SELECTED_NODE: node_name}
        changed = {**claim, "metadata": {**claim["metadata"], "annotations": annotations}}
        await self._context.client.update(PERSISTENT_VOLUME_CLAIMS, changed)

    async def _release_node(self, claim: Object) -> None:
        """Removes the selected node. The scheduler, or the sidecar of another node, then selects one."""
        metadata = claim["metadata"]
        patch = {"metadata": {"uid": metadata["uid"], "annotations": {volume_fields.SELECTED_NODE: None}}}
        await self._context.client.patch(PERSISTENT_VOLUME_CLAIMS, metadata["name"], patch, metadata["namespace"])

    # Creating

    async def _create(self, claim: Object, storage_class: Object) -> None:
        name, class_name, events = volume_name(claim), storage_class["metadata"]["name"], self._context.events
        text = f'External provisioner is provisioning volume for claim "{key_of(claim)}"'
        events.event(claim, "Normal", "Provisioning", text)
        try:
            created = await self._call_driver(claim, storage_class)
            volume = csi_provisioning.build_volume(
                claim, storage_class, created, f"{self._context.features.name}-sidecar"
            )
            await self._context.client.create(PERSISTENT_VOLUMES, volume)
        except AlreadyExists:
            log.debug("%s was created by an earlier attempt", name)
        except (ApiError, TransportError, DriverError, ParameterError) as error:
            text = f'failed to provision volume with StorageClass "{class_name}": {error}'
            events.event(claim, "Warning", "ProvisioningFailed", text)
            if isinstance(error, DriverError) and (error.is_exhausted or not error.is_uncertain):
                await self._finish(claim)
                if error.is_exhausted and volume_fields.SELECTED_NODE in annotations_of(claim):
                    await self._release_node(claim)
            raise
        await self._finish(claim)
        events.event(claim, "Normal", "ProvisioningSucceeded", f"Successfully provisioned volume {name}")

    async def _finish(self, claim: Object) -> None:
        await remove_finalizer(self._context.client, PERSISTENT_VOLUME_CLAIMS, claim, CREATION_FINALIZER)

    async def _call_driver(self, claim: Object, storage_class: Object) -> CreatedVolume:
        context = self._context
        if problem := csi_provisioning.explain_unsupported(claim):
            raise ParameterError(problem)
        request = csi_provisioning.build_request(
            claim,
            storage_class,
            source=await self._find_source(claim),
            topology=self._choose_topology(claim, storage_class),
            secrets=await context.read_secret(csi_provisioning.find_secret("provisioner", claim, storage_class)),
            knows_single_writers=context.features.can("SINGLE_NODE_MULTI_WRITER"),
        )
        if attributes_class := claim["spec"].get("volumeAttributesClassName"):
            request["mutable_parameters"] = await context.read_attributes(attributes_class)
        await add_finalizer(context.client, PERSISTENT_VOLUME_CLAIMS, claim, CREATION_FINALIZER)
        found = (await context.driver.call("Controller", "CreateVolume", **request)).volume
        topologies = [dict(topology.segments) for topology in found.accessible_topology]
        return CreatedVolume(found.volume_id, found.capacity_bytes, dict(found.volume_context), topologies)

    def _choose_topology(self, claim: Object, storage_class: Object) -> Topology | None:
        if not self._context.features.has_topology:
            return None
        return csi_provisioning.choose_topology(
            self._context.features.name,
            annotations_of(claim).get(volume_fields.SELECTED_NODE, ""),
            {node["metadata"]["name"]: node for node in self._nodes.store.list()},
            self._csi_nodes.store.list(),
            storage_class,
            is_strict=bool(self._context.node_name),
        )

    async def _find_source(self, claim: Object) -> dict[str, Any] | None:
        """Returns the claim's data source as the driver knows it."""
        source, namespace, client = (
            csi_provisioning.find_source(claim),
            claim["metadata"]["namespace"],
            self._context.client,
        )
        if source is None:
            return None
        kind, name = source
        if kind == "PersistentVolumeClaim":
            original = await client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
            volume = self._volumes.store.get(original["spec"].get("volumeName") or "")
            found = spec_of(volume or {}).get("csi") or {}
            if not volume_fields.is_fully_bound(original) or found.get("driver") != self._context.features.name:
                raise ParameterError(f"claim {name} in dataSource is not bound to a volume of this driver")
            return {"volume": {"volume_id": found["volumeHandle"]}}
        snapshot = await client.get(SNAPSHOTS, name, namespace)
        status = status_of(snapshot)
        if not status.get("readyToUse"):
            raise ParameterError(f"snapshot {name} is not Ready")
        content = await client.get(CONTENTS, status["boundVolumeSnapshotContentName"])
        if content["spec"]["driver"] != self._context.features.name:
            raise ParameterError(f"snapshot {name} belongs to the driver {content['spec']['driver']}")
        return {"snapshot": {"snapshot_id": content["status"]["snapshotHandle"]}}

    # Deleting

    async def _delete(self, volume: Object) -> None:
        context, metadata = self._context, volume["metadata"]
        try:
            secrets = await context.read_secret(csi_provisioning.find_deletion_secret(volume))
            handle = volume["spec"]["csi"]["volumeHandle"]
            await context.driver.call("Controller", "DeleteVolume", volume_id=handle, secrets=secrets)
        except (ApiError, DriverError) as error:
            context.events.event(volume, "Warning", "VolumeFailedDelete", str(error))
            raise
        try:
            await context.client.delete(PERSISTENT_VOLUMES, metadata["name"], uid=metadata["uid"])
        except NotFound:
            return
        await remove_finalizer(context.client, PERSISTENT_VOLUMES, volume, FINALIZER)
