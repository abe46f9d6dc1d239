"""Creates and deletes snapshots of CSI volumes. `components.csi_sidecar.decisions.snapshots` describes the objects.

This does the jobs of upstream's snapshot-controller and csi-snapshotter. It waits until the cluster has the
CustomResourceDefinitions of snapshots.

With `--node-deployment`, a copy or a restored snapshot is on the node of its source, and the pod follows it. The label
`snapshot.storage.kubernetes.io/managed-by` of a VolumeSnapshotContent names that node. A user that imports a snapshot
must set the label if the driver lacks `ListSnapshots`. The scheduler does not know the source's node in advance, so it
first reports that the provisioning has failed. If the pod also has a new empty claim, it must select that node, because
its volumes can otherwise be on different nodes.
"""

import asyncio
import logging

from k8sfromscratch.api.errors import AlreadyExists, ApiError, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, status_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Informers, TransportError
from k8sfromscratch.client.finalizers import add_finalizer, remove_finalizer
from k8sfromscratch.components.csi_sidecar.context import Context, create_worker, has_new_request
from k8sfromscratch.components.csi_sidecar.decisions import csi_provisioning, snapshots
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import ParameterError
from k8sfromscratch.components.csi_sidecar.snapshot_kinds import CLASSES, CONTENTS, SNAPSHOTS
from k8sfromscratch.node_interfaces.csi.driver import DriverError

log = logging.getLogger(__name__)

DEFINITIONS_CHECK_S = 10.0
READY_CHECK_S = 2.0
"""Interval in which the driver is asked for a snapshot that is not ready."""

_BY_CLAIM = "claim"
"""Index of snapshots."""


class Snapshotter:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._informers = Informers(context.client, context.env)
        self._snapshots = self._informers.get(SNAPSHOTS, indexers={_BY_CLAIM: _list_source_claims})
        self._contents = self._informers.get(CONTENTS)
        self._classes = self._informers.get(CLASSES)
        self._worker = create_worker("snapshotter", context.env, self._sync)

    async def run(self) -> None:
        """Runs until canceled."""
        while not await self._has_definitions():
            await asyncio.sleep(DEFINITIONS_CHECK_S)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._informers.run())
            await self._informers.wait_synced()
            self._snapshots.add_handler(self._on_snapshot)
            self._contents.add_handler(self._on_content)
            self._classes.add_handler(self._on_class)
            self._context.informers.get(PERSISTENT_VOLUME_CLAIMS).add_handler(self._on_claim)
            tasks.create_task(self._worker.run())

    async def _has_definitions(self) -> bool:
        try:
            for resource in (SNAPSHOTS, CONTENTS, CLASSES):
                await self._context.client.list(resource)
            return True
        except NotFound:
            log.debug("the cluster has no snapshots")
        except (ApiError, TransportError) as error:
            log.warning("cannot find out whether the cluster has snapshots: %s", error)
        return False

    def _on_snapshot(self, old: Object | None, new: Object | None) -> None:
        if new is not None:
            self._worker.queue.add(f"snapshot/{key_of(new)}")
        for claim_key in _list_source_claims(new or old or {}):
            self._worker.queue.add(f"claim/{claim_key}")

    def _on_content(self, old: Object | None, new: Object | None) -> None:
        content = new or old or {}
        if content["spec"]["driver"] == self._context.features.name:
            reference = content["spec"]["volumeSnapshotRef"]
            if has_new_request(old, content, "readyToUse", "snapshotHandle"):
                self._worker.queue.add(f"content/{content['metadata']['name']}")
            self._worker.queue.add(f"snapshot/{reference.get('namespace')}/{reference.get('name')}")

    def _on_class(self, old: Object | None, new: Object | None) -> None:
        """A snapshot can exist before its class."""
        for snapshot in self._snapshots.store.list():
            self._worker.queue.add(f"snapshot/{key_of(snapshot)}")

    def _on_claim(self, old: Object | None, new: Object | None) -> None:
        """A snapshot can exist before its claim has a volume."""
        if new is not None and _is_protected(new):
            self._worker.queue.add(f"claim/{key_of(new)}")
        if new is not None and new["spec"].get("volumeName") and not (old or {"spec": {}})["spec"].get("volumeName"):
            for snapshot in self._snapshots.store.by_index(_BY_CLAIM, key_of(new)):
                self._worker.queue.add(f"snapshot/{key_of(snapshot)}")

    async def _sync(self, key: str) -> None:
        kind, _, name = key.partition("/")
        if kind == "claim":
            await self._release_claim(name)
            return
        if kind == "content":
            content = self._contents.find_latest(name)
            if content is not None:
                await self._sync_content(content)
            return
        snapshot = self._snapshots.find_latest(name)
        if snapshot is not None and is_deleting(snapshot):
            await self._release(snapshot)
        elif snapshot is not None:
            await self._sync_snapshot(snapshot)

    # Snapshots of users

    async def _sync_snapshot(self, snapshot: Object) -> None:
        """Creates the content of a snapshot, and then copies its status."""
        given = snapshot["spec"]["source"].get("volumeSnapshotContentName")
        content = self._contents.store.get(given or snapshots.content_name(snapshot))
        if content is None:
            if not given:
                await self._create_content(snapshot)
            return
        if content["spec"]["driver"] != self._context.features.name:
            return
        if not snapshots.is_bound(content, snapshot):
            raise ParameterError(f"VolumeSnapshotContent {content['metadata']['name']} belongs to another snapshot")
        await add_finalizer(self._context.client, SNAPSHOTS, snapshot, snapshots.SNAPSHOT_FINALIZER)
        status = snapshots.build_snapshot_status(content)
        before = status_of(snapshot)
        if status != before:
            patch = {"status": {**dict.fromkeys(before), **status}}
            await self._patch(SNAPSHOTS, snapshot, patch)
            if status["readyToUse"] and not before.get("readyToUse"):
                text = f"Snapshot {key_of(snapshot)} is ready to use."
                self._context.events.event(snapshot, "Normal", "SnapshotReady", text)

    async def _create_content(self, snapshot: Object) -> None:
        context, namespace = self._context, snapshot["metadata"]["namespace"]
        snapshot_class = snapshots.find_class(snapshot, self._classes.store.list(), context.features.name)
        if snapshot_class is None:
            return
        name = snapshot["spec"]["source"]["persistentVolumeClaimName"]
        claim = await context.client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
        if not claim["spec"].get("volumeName"):
            return
        volume = await context.client.get(PERSISTENT_VOLUMES, claim["spec"]["volumeName"])
        if not await context.is_responsible(volume):
            return
        secret = csi_provisioning.find_secret("snapshotter", claim, snapshot_class)
        await add_finalizer(context.client, PERSISTENT_VOLUME_CLAIMS, claim, snapshots.SOURCE_FINALIZER)
        await add_finalizer(context.client, SNAPSHOTS, snapshot, snapshots.SNAPSHOT_FINALIZER)
        try:
            content = snapshots.build_content(snapshot, volume, snapshot_class, secret)
            await context.client.create(CONTENTS, content)
        except AlreadyExists:
            return
        text = f"Waiting for a snapshot {key_of(snapshot)} to be created by the CSI driver."
        context.events.event(snapshot, "Normal", "CreatingSnapshot", text)

    async def _release_claim(self, key: str) -> None:
        """Asks the apiserver for the snapshots, because the cache can lack one for which another sidecar keeps the claim."""
        client, claim = self._context.client, self._context.informers.get(PERSISTENT_VOLUME_CLAIMS).store.get(key)
        if claim is None or not _is_protected(claim):
            return
        namespace, _, name = key.partition("/")
        if not any(snapshots.needs_claim(found, name) for found in (await client.list(SNAPSHOTS, namespace))["items"]):
            await remove_finalizer(client, PERSISTENT_VOLUME_CLAIMS, claim, snapshots.SOURCE_FINALIZER)

    async def _release(self, snapshot: Object) -> None:
        """Deletes the content if its policy is Delete, and then lets the snapshot go."""
        name = status_of(snapshot).get("boundVolumeSnapshotContentName") or snapshots.content_name(snapshot)
        content = self._contents.store.get(name)
        if content is not None and content["spec"]["driver"] != self._context.features.name:
            return
        if (
            content is not None
            and content["spec"]["deletionPolicy"] == "Delete"
            and snapshots.is_bound(content, snapshot)
        ):
            if not is_deleting(content):
                await self._context.client.delete(CONTENTS, name, uid=content["metadata"]["uid"])
            return
        await remove_finalizer(self._context.client, SNAPSHOTS, snapshot, snapshots.SNAPSHOT_FINALIZER)

    # Contents

    async def _sync_content(self, content: Object) -> None:
        status, name = status_of(content), content["metadata"]["name"]
        if node_name := self._context.node_name:
            content = await self._label_if_here(content)
            if labels_of(content).get(snapshots.MANAGED_BY) != node_name:
                return
        try:
            if is_deleting(content):
                await self._delete(content)
            elif not status.get("readyToUse"):
                await add_finalizer(self._context.client, CONTENTS, content, snapshots.CONTENT_FINALIZER)
                status = await self._create(content)
                await self._patch(CONTENTS, content, {"status": {**status, "error": None}})
                if not status["readyToUse"]:
                    self._worker.queue.add_after(f"content/{name}", READY_CHECK_S)
        except DriverError as error:
            found = {"message": str(error), "time": format_time(self._context.env.clock.now())}
            await self._patch(CONTENTS, content, {"status": {"readyToUse": False, "error": found}})
            raise

    async def _label_if_here(self, content: Object) -> Object:
        """Notes this node in a content that has none. The volume, which shows the node, can end before its snapshot."""
        if snapshots.MANAGED_BY in labels_of(content) or not await self._is_here(content):
            return content
        labels = {**labels_of(content), snapshots.MANAGED_BY: self._context.node_name}
        return await self._context.client.update(
            CONTENTS, {**content, "metadata": content["metadata"] | {"labels": labels}}
        )

    async def _is_here(self, content: Object) -> bool:
        """Returns whether this node has the snapshot, or the volume from which it is made."""
        context, source = self._context, content["spec"]["source"]
        handle = source.get("snapshotHandle") or status_of(content).get("snapshotHandle")
        if handle and context.features.can("LIST_SNAPSHOTS"):
            secrets = await context.read_secret(snapshots.find_secret(content))
            answer = await context.driver.call("Controller", "ListSnapshots", snapshot_id=handle, secrets=secrets)
            return bool(answer.entries)
        volume = context.find_volume(source.get("volumeHandle", ""))
        return volume is not None and await context.is_responsible(volume)

    async def _create(self, content: Object) -> Object:
        """Returns the status of the content."""
        source = content["spec"]["source"]
        if source.get("snapshotHandle"):
            return snapshots.build_content_status(source["snapshotHandle"], 0, 0, is_ready=True)
        snapshot_class = self._classes.store.get(content["spec"].get("volumeSnapshotClassName") or "") or {}
        parameters = snapshot_class.get("parameters") or {}
        answer = await self._context.driver.call(
            "Controller",
            "CreateSnapshot",
            name=snapshots.snapshot_name(content),
            source_volume_id=source["volumeHandle"],
            parameters={k: v for k, v in parameters.items() if not k.startswith(csi_provisioning.PREFIX)},
            secrets=await self._context.read_secret(snapshots.find_secret(content)),
        )
        found = answer.snapshot
        created_ns = found.creation_time.seconds * 10**9 + found.creation_time.nanos
        return snapshots.build_content_status(
            found.snapshot_id, found.size_bytes, created_ns, is_ready=found.ready_to_use
        )

    async def _delete(self, content: Object) -> None:
        if content["spec"]["deletionPolicy"] == "Delete":
            handle = status_of(content).get("snapshotHandle") or await self._find_handle(content)
            if handle:
                secrets = await self._context.read_secret(snapshots.find_secret(content))
                await self._context.driver.call("Controller", "DeleteSnapshot", snapshot_id=handle, secrets=secrets)
        await remove_finalizer(self._context.client, CONTENTS, content, snapshots.CONTENT_FINALIZER)

    async def _find_handle(self, content: Object) -> str:
        """Returns the handle of a snapshot that a killed process may have created, or an empty string.

        Only a repeated CreateSnapshot returns it.
        """
        try:
            return str((await self._create(content))["snapshotHandle"])
        except DriverError as error:
            if error.is_uncertain:
                raise
            return ""

    async def _patch(self, resource: Resource, obj: Object, patch: Object) -> None:
        """Changes the status."""
        metadata = obj["metadata"]
        written = await self._context.client.patch(
            resource, metadata["name"], patch, metadata.get("namespace"), subresource="status"
        )
        self._informers.get(resource).note_write(written)


def _is_protected(claim: Object) -> bool:
    return snapshots.SOURCE_FINALIZER in (claim["metadata"].get("finalizers") or ())


def _list_source_claims(snapshot: Object) -> tuple[str, ...]:
    name = snapshot["spec"]["source"].get("persistentVolumeClaimName")
    return (f"{snapshot['metadata']['namespace']}/{name}",) if name else ()
