"""Extends the storage of claims that request more than they have. `core.volumes.expansion` describes the steps."""

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, key_of, status_of
from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.client import split_key
from k8sfromscratch.components.csi_sidecar.context import Context, create_worker, has_new_request
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import format_bytes
from k8sfromscratch.core.volumes import csi, expansion
from k8sfromscratch.node_interfaces.csi.driver import DriverError
from k8sfromscratch.node_interfaces.csi.messages import messages

_NODE_EXPANDS = messages.NodeServiceCapability.RPC.EXPAND_VOLUME


class Resizer:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._claims = context.informers.get(PERSISTENT_VOLUME_CLAIMS)
        self._volumes = context.informers.get(PERSISTENT_VOLUMES)
        self._worker = create_worker("resizer", context.env, self._sync)

    async def run(self) -> None:
        """Runs until canceled. The caches must be filled."""
        self._claims.add_handler(self._on_claim)
        await self._worker.run()

    def _on_claim(self, old: Object | None, new: Object | None) -> None:
        if new is None or not has_new_request(old, new, "phase", "capacity"):
            return
        volume = self._volumes.store.get(new["spec"].get("volumeName") or "")
        if expansion.needs_controller(new) or (volume is not None and expansion.has_obsolete_size(new, volume)):
            self._worker.queue.add(key_of(new))

    async def _sync(self, key: str) -> None:
        context, (namespace, name) = self._context, split_key(key)
        if self._claims.store.get(key) is None:
            return
        claim = await self._context.client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
        volume = self._volumes.store.get(claim["spec"].get("volumeName") or "")
        if volume is None or not await self._context.is_responsible(volume):
            return
        if expansion.has_obsolete_size(claim, volume):
            removal = {"metadata": {"annotations": {volume_fields.SIZE_BEFORE_EXPANSION: None}}}
            volume = await self._patch_volume(volume, removal)
        if not expansion.needs_controller(claim):
            return
        features = context.features
        can_expand = features.can("EXPAND_VOLUME")
        if not can_expand and _NODE_EXPANDS not in features.node:
            return
        size = str(claim["spec"]["resources"]["requests"]["storage"])
        is_new = (status_of(claim).get("allocatedResources") or {}).get("storage") != size
        started = expansion.begin(claim, expansion.CONTROLLER_RESIZES, context.now(), size=size if is_new else None)
        claim = await context.write_status(claim, started)
        context.events.event(
            claim, "Normal", "Resizing", f"External resizer is resizing volume {volume['metadata']['name']}"
        )
        try:
            size_bytes, needs_node = await self._expand(volume, size) if can_expand else (parse_bytes(size), True)
        except DriverError as error:
            context.events.event(claim, "Warning", "VolumeResizeFailed", str(error))
            phase = expansion.CONTROLLER_INFEASIBLE if error.is_infeasible else ""
            await context.write_status(claim, expansion.fail(claim, phase, str(error), context.now()))
            if phase:
                return  # until the user requests another size
            raise
        size = size if size_bytes == parse_bytes(size) else format_bytes(size_bytes)
        if size_bytes > parse_bytes(str(volume["spec"]["capacity"]["storage"])):
            patch: Object = {"spec": {"capacity": {"storage": size}}}
            if needs_node and volume_fields.SIZE_BEFORE_EXPANSION not in annotations_of(volume):
                before = claim["status"]["capacity"]["storage"]
                patch["metadata"] = {"annotations": {volume_fields.SIZE_BEFORE_EXPANSION: before}}
            await self._patch_volume(volume, patch)
        if needs_node:
            await context.write_status(claim, expansion.wait_for_node(claim, context.now()))
            text = "Require file system resize of volume on node"
            context.events.event(claim, "Normal", "FileSystemResizeRequired", text)
            return
        await context.write_status(claim, expansion.finish(claim, size))
        context.events.event(claim, "Normal", "VolumeResizeSuccessful", "Resize volume succeeded")

    async def _patch_volume(self, volume: Object, patch: Object) -> Object:
        return await self._context.client.patch(PERSISTENT_VOLUMES, volume["metadata"]["name"], patch)

    async def _expand(self, volume: Object, size: str) -> tuple[int, bool]:
        """Returns the new size, and whether the node must extend the volume too."""
        source = volume["spec"]["csi"]
        answer = await self._context.driver.call(
            "Controller",
            "ControllerExpandVolume",
            volume_id=source["volumeHandle"],
            capacity_range={"required_bytes": parse_bytes(size)},
            secrets=await self._context.read_secret(source.get("controllerExpandSecretRef")),
            volume_capability=csi.describe_volume(
                volume, knows_single_writers=self._context.features.can("SINGLE_NODE_MULTI_WRITER")
            ),
        )
        return answer.capacity_bytes, answer.node_expansion_required
