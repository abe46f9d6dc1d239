"""Creates a volume for each claim that names this provisioner, and deletes it after the claim.

    claims, volumes ──► name of the volume ──► queue ──► core.volumes.provisioning.decide ──► Backend, volume objects

Each node has its own provisioner, because only processes on a node reach its directories. For shared volumes, each master
runs another one. After a start, it checks all claims, all volumes and all existing storage. So it completes what an
earlier process has left.

An admission policy in the provisioner's manifest lists the writes of this module, and rejects all others.
"""

import asyncio
import logging
from contextlib import suppress

from prometheus_client import CollectorRegistry, Counter

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.errors import AlreadyExists, ApiError, NotFound
from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.registry import NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, STORAGE_CLASSES
from k8sfromscratch.client import Client, EventRecorder, Informers, KeyWorker
from k8sfromscratch.client.finalizers import remove_finalizer
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.local_volumes.backend import Backend
from k8sfromscratch.core.volumes.provisioning import (
    FINALIZER,
    Action,
    build_annotations,
    build_volume,
    decide,
    explain_unsupported,
    volume_name,
)

log = logging.getLogger(__name__)

WORKERS = 8
"""Concurrent operations. Deleting a large volume then does not delay new ones."""
RECHECK_S = 60.0
"""Time after which a claim is checked again that the provisioner of another node should serve."""


class Unsupported(Exception):
    """The provisioner cannot create such a volume."""


class Provisioner:
    def __init__(self, client: Client, env: Env, name: str, backend: Backend, registry: CollectorRegistry) -> None:
        self._client, self._env, self._name, self._backend = client, env, name, backend
        self._informers = Informers(client, env)
        self._claims = self._informers.get(
            PERSISTENT_VOLUME_CLAIMS, indexers={"volume": lambda o: (volume_name(o, name),)}
        )
        self._volumes = self._informers.get(PERSISTENT_VOLUMES)
        self._classes = self._informers.get(STORAGE_CLASSES)
        self._worker = KeyWorker("provisioner", env, self._sync, tasks=WORKERS, expected=(OSError, Unsupported))
        self._events = EventRecorder(client, name, env, host=min(backend.nodes) if len(backend.nodes) == 1 else "")
        self._results = {
            "created": Counter(
                "controller_persistentvolumeclaim_provision", "Volumes created", ["class"], registry=registry
            ),
            "not created": Counter(
                "controller_persistentvolumeclaim_provision_failed", "Failed creations", ["class"], registry=registry
            ),
            "deleted": Counter("controller_persistentvolume_delete", "Volumes deleted", ["class"], registry=registry),
            "not deleted": Counter(
                "controller_persistentvolume_delete_failed", "Failed deletions", ["class"], registry=registry
            ),
        }
        self.is_ready = False

    async def run(self) -> None:
        """Runs until canceled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._informers.run(), name="informers")
            tasks.create_task(self._events.run(), name="events")
            await self._informers.wait_synced()
            self._claims.add_handler(self._on_claim)
            self._volumes.add_handler(self._on_volume)
            self._classes.add_handler(self._on_class)
            for name in self._backend.names():
                self._worker.queue.add(name)
            self.is_ready = True
            tasks.create_task(self._worker.run())

    def _on_claim(self, old: Object | None, new: Object | None) -> None:
        claim = new or old or {}
        if any(annotations_of(claim).get(key) == self._name for key in volume_fields.PROVISIONERS):
            self._worker.queue.add(volume_name(claim, self._name))

    def _on_volume(self, old: Object | None, new: Object | None) -> None:
        if new is not None and annotations_of(new).get(volume_fields.PROVISIONED_BY) == self._name:
            self._worker.queue.add(new["metadata"]["name"])

    def _on_class(self, old: Object | None, new: Object | None) -> None:
        """Removes the metric series of a deleted class."""
        if old is not None and new is None:
            for counter in self._results.values():
                with suppress(KeyError):  # prometheus_client 0.21 raises it for an unknown series
                    counter.remove(old["metadata"]["name"])

    def _count(self, result: str, class_name: str) -> None:
        """Counts an operation. The label is empty if the class was deleted before its volumes."""
        self._results[result].labels(class_name if self._classes.store.get(class_name) else "").inc()

    async def _sync(self, name: str) -> None:
        volume = self._volumes.store.get(name)
        claim = next(iter(self._claims.store.by_index("volume", name)), None)
        storage_class = self._classes.store.get(volume_fields.storage_class_of(claim)) if claim is not None else None
        action = decide(volume, claim, storage_class, self._name, self._backend.nodes)
        if action is Action.CREATE and claim is not None and storage_class is not None:
            await self._create(name, claim, storage_class)
        elif action is Action.SELECT_NODE and claim is not None:
            await self._select_node(name, claim)
        elif action is Action.DELETE and volume is not None:
            await self._delete(name, volume)
        elif action is Action.DISCARD:
            await self._discard(name, volume)

    async def _discard(self, name: str, volume: Object | None) -> None:
        """Deletes unused storage on this node. `volume` is a volume of the same name on another node, or None."""
        if not self._backend.exists(name):
            return
        if volume is None:
            try:  # the cache can lack a volume that was just created
                await self._client.get(PERSISTENT_VOLUMES, name)
                return
            except NotFound:
                log.info("deleting the unused storage of %s", name)
        await self._backend.discard(name)

    # Creating

    async def _select_node(self, name: str, claim: Object) -> None:
        """Selects a node of this provisioner for a claim with immediate binding, unless the node accepts no pods."""
        if not self._backend.nodes:  # a test can create simulated nodes later
            self._worker.queue.add_after(name, RECHECK_S)
            return
        node = await self._client.get(NODES, min(self._backend.nodes))
        taints = node["spec"].get("taints") or ()
        if node["spec"].get("unschedulable") or any(taint["effect"] != "PreferNoSchedule" for taint in taints):
            self._worker.queue.add_after(name, RECHECK_S)
            return
        await self._write_node(claim, node["metadata"]["name"])

    async def _write_node(self, claim: Object, node: str | None) -> None:
        """Writes the selected node on the claim, or removes it. Raises Conflict if the claim has changed."""
        annotations = build_annotations(claim, node)
        changed = {**claim, "metadata": {**claim["metadata"], "annotations": annotations}}
        await self._client.update(PERSISTENT_VOLUME_CLAIMS, changed)

    async def _create(self, name: str, claim: Object, storage_class: Object) -> None:
        class_name = storage_class["metadata"]["name"]
        text = f'External provisioner is provisioning volume for claim "{key_of(claim)}"'
        self._events.event(claim, "Normal", "Provisioning", text)
        try:
            if problem := explain_unsupported(claim, storage_class):
                raise Unsupported(problem)
            node = None
            if self._name != volume_fields.SHARED_PROVISIONER:
                node = await self._client.get(NODES, annotations_of(claim)[volume_fields.SELECTED_NODE])
            source = await self._backend.create(name)
            await self._client.create(PERSISTENT_VOLUMES, build_volume(claim, storage_class, source, node))
        except AlreadyExists:
            log.debug("%s was created by an earlier attempt", name)
        except (ApiError, OSError, Unsupported) as error:
            self._count("not created", class_name)
            text = f'failed to provision volume with StorageClass "{class_name}": {error}'
            self._events.event(claim, "Warning", "ProvisioningFailed", text)
            # After other errors of the apiserver, the volume may exist. It is bound only if the claim keeps this node.
            has_no_volume = isinstance(error, NotFound) or not isinstance(error, ApiError)
            if has_no_volume and volume_fields.is_binding_delayed(storage_class):
                await self._write_node(claim, None)  # the scheduler selects a node again
            raise
        self._count("created", class_name)
        self._events.event(claim, "Normal", "ProvisioningSucceeded", f"Successfully provisioned volume {name}")

    # Deleting

    async def _delete(self, name: str, volume: Object) -> None:
        class_name = volume_fields.storage_class_of(volume)
        try:
            await self._backend.delete(name, volume, self._env.clock.now().timestamp())
        except OSError as error:
            self._count("not deleted", class_name)
            self._events.event(volume, "Warning", "VolumeFailedDelete", str(error))
            raise
        await self._delete_object(volume)
        self._count("deleted", class_name)

    async def _delete_object(self, volume: Object) -> None:
        """Deletes the volume object, and then removes the finalizer that kept it."""
        metadata = volume["metadata"]
        try:
            await self._client.delete(PERSISTENT_VOLUMES, metadata["name"], uid=metadata["uid"])
        except NotFound:
            return
        await remove_finalizer(self._client, PERSISTENT_VOLUMES, volume, FINALIZER)
