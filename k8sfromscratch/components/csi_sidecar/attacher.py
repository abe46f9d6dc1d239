"""Attaches volumes to nodes and detaches them, as VolumeAttachments request.

    VolumeAttachment            finalizers on it and the volume ─► ControllerPublishVolume ─► status.attached
    deleted VolumeAttachment    ControllerUnpublishVolume ─► finalizer removed

If the driver cannot attach volumes, each one counts as attached at once.
"""

from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, status_of
from k8sfromscratch.api.registry import CSI_NODES, PERSISTENT_VOLUMES, VOLUME_ATTACHMENTS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client.finalizers import add_finalizer, remove_finalizer
from k8sfromscratch.components.csi_sidecar.context import Context, create_worker, has_new_request
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import ParameterError
from k8sfromscratch.core.volumes import csi
from k8sfromscratch.node_interfaces.csi.driver import DriverError

NODE_ID = "csi.alpha.kubernetes.io/node-id"
"""On a VolumeAttachment: the driver's id of the node, in case the node is gone when the volume is detached."""
ERROR_BYTES_MAX = 1024
"""The apiserver rejects a longer message in the status of a VolumeAttachment."""


class Attacher:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._attachments = context.informers.get(VOLUME_ATTACHMENTS)
        self._volumes, self._csi_nodes = context.informers.get(PERSISTENT_VOLUMES), context.informers.get(CSI_NODES)
        self._finalizer = "external-attacher/" + context.features.name.replace(".", "-")
        self._can_attach = context.features.can("PUBLISH_UNPUBLISH_VOLUME")
        self._worker = create_worker("attacher", context.env, self._sync)

    async def run(self) -> None:
        """Runs until canceled. The caches must be filled."""
        self._attachments.add_handler(self._on_attachment)
        self._volumes.add_handler(self._on_volume)
        await self._worker.run()

    def _on_attachment(self, old: Object | None, new: Object | None) -> None:
        if new is not None and new["spec"]["attacher"] == self._context.features.name:
            if self._context.node_name in ("", new["spec"]["nodeName"]) and has_new_request(old, new, "attached"):
                self._worker.queue.add(f"attachment/{new['metadata']['name']}")
        elif old is not None and new is None:
            self._worker.queue.add(f"volume/{old['spec']['source'].get('persistentVolumeName', '')}")

    def _on_volume(self, old: Object | None, new: Object | None) -> None:
        if new is not None and is_deleting(new):
            self._worker.queue.add(f"volume/{new['metadata']['name']}")

    async def _sync(self, key: str) -> None:
        kind, _, name = key.partition("/")
        if kind == "volume":
            await self._release_volume(name)
            return
        attachment = self._attachments.find_latest(name)
        if attachment is None:
            return
        is_attached = status_of(attachment).get("attached")
        if is_deleting(attachment):
            if self._finalizer in (attachment["metadata"].get("finalizers") or ()):
                await self._try(attachment, "detachError")
        elif not is_attached:
            await self._try(attachment, "attachError")

    async def _release_volume(self, name: str) -> None:
        """Lets a deleted volume go after its last VolumeAttachment."""
        volume = self._volumes.store.get(name)
        users = {found["spec"]["source"].get("persistentVolumeName") for found in self._attachments.store.list()}
        if volume is not None and is_deleting(volume) and name not in users:
            await remove_finalizer(self._context.client, PERSISTENT_VOLUMES, volume, self._finalizer)

    async def _try(self, attachment: Object, error_field: str) -> None:
        """Attaches or detaches the volume. Writes an error to the status."""
        try:
            await (self._attach(attachment) if error_field == "attachError" else self._detach(attachment))
        except (DriverError, ParameterError) as error:
            message = str(error).encode()[:ERROR_BYTES_MAX].decode(errors="ignore")
            found: Object = {"message": message, "time": format_time(self._context.env.clock.now())}
            if isinstance(error, DriverError):
                found["errorCode"] = error.code.value[0]
            await self._write_status(attachment, {error_field: found})
            raise

    async def _attach(self, attachment: Object) -> None:
        context, metadata = self._context, attachment["metadata"]
        if not self._can_attach:
            await self._write_status(attachment, {"attached": True})
            return
        volume = self._find_volume(attachment)
        if is_deleting(volume):
            raise ParameterError(f'PersistentVolume "{volume["metadata"]["name"]}" is marked for deletion')
        source, node_id = volume["spec"]["csi"], self._find_node_id(attachment)
        await add_finalizer(context.client, PERSISTENT_VOLUMES, volume, self._finalizer)
        annotation = {"metadata": {"annotations": {NODE_ID: node_id}}}
        await context.client.patch(VOLUME_ATTACHMENTS, metadata["name"], annotation)
        await add_finalizer(context.client, VOLUME_ATTACHMENTS, attachment, self._finalizer)
        answer = await context.driver.call(
            "Controller",
            "ControllerPublishVolume",
            volume_id=source["volumeHandle"],
            node_id=node_id,
            volume_capability=csi.describe_volume(
                volume, knows_single_writers=context.features.can("SINGLE_NODE_MULTI_WRITER")
            ),
            readonly=bool(source.get("readOnly")) and context.features.can("PUBLISH_READONLY"),
            secrets=await context.read_secret(source.get("controllerPublishSecretRef")),
            volume_context=source.get("volumeAttributes") or {},
        )
        await self._write_status(
            attachment, {"attached": True, "attachmentMetadata": dict(answer.publish_context), "attachError": None}
        )

    async def _detach(self, attachment: Object) -> None:
        source = self._find_volume(attachment)["spec"]["csi"]
        await self._context.driver.call(
            "Controller",
            "ControllerUnpublishVolume",
            volume_id=source["volumeHandle"],
            node_id=self._find_node_id(attachment),
            secrets=await self._context.read_secret(source.get("controllerPublishSecretRef")),
        )
        await remove_finalizer(self._context.client, VOLUME_ATTACHMENTS, attachment, self._finalizer)

    def _find_volume(self, attachment: Object) -> Object:
        name = attachment["spec"]["source"].get("persistentVolumeName") or ""
        volume = self._volumes.store.get(name)
        if volume is None:
            raise ParameterError(f'persistentvolume "{name}" not found')
        return volume

    def _find_node_id(self, attachment: Object) -> str:
        node_name, driver = attachment["spec"]["nodeName"], self._context.features.name
        csi_node = self._csi_nodes.store.get(node_name) or {"spec": {}}
        entry = next((found for found in csi_node["spec"].get("drivers") or () if found["name"] == driver), None)
        known = annotations_of(attachment).get(NODE_ID)
        if entry is None and known is None:
            raise ParameterError(f"CSINode {node_name} does not contain driver {driver}")
        return str(entry["nodeID"]) if entry is not None else str(known)

    async def _write_status(self, attachment: Object, status: Object) -> None:
        status = {"attached": False, **status_of(attachment), **status}
        name = attachment["metadata"]["name"]
        written = await self._context.client.patch(VOLUME_ATTACHMENTS, name, {"status": status}, subresource="status")
        self._attachments.note_write(written)
