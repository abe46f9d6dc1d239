"""Binds the volumes of a pod before the pod itself, and follows all storage objects.

    existing volume    write the claim into `claimRef` of the volume
    new volume         write the node on the claim; the provisioner creates the volume there
    both               wait until the volume binder has completed the bindings of all claims

The wait ends with an error if the provisioner removes the node from the claim. Then the pod is scheduled again, perhaps
on another node.
"""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    CSI_NODES,
    CSI_STORAGE_CAPACITIES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    STORAGE_CLASSES,
    VOLUME_ATTACHMENTS,
)
from k8sfromscratch.client import Client, Informers, retry_on_conflict
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.storage import Reservation
from k8sfromscratch.components.scheduler.decisions.volume_filters import is_reached
from k8sfromscratch.core.scheduling.pod import PodInfo
from k8sfromscratch.core.volumes.binding import bind_volume


class VolumesNotBound(Exception):
    """The pod cannot get its volumes on the selected node."""


class VolumeBinder:
    """Fills `cluster.storage`, and binds reserved volumes.

    `on_change` is called after each change that may let a pod run. Its argument is the key of a claim if the change
    concerns only pods with this claim, otherwise None.
    """

    def __init__(
        self, client: Client, informers: Informers, cluster: ClusterState, on_change: Callable[[str | None], None]
    ) -> None:
        self._client, self._cluster, self._on_change = client, cluster, on_change
        self._binding: dict[str, asyncio.Event] = {}
        """Pods whose volumes are being bound. The event is set after each change of a claim or a volume."""
        self._canceled: set[str] = set()
        storage = cluster.storage
        followed = (
            (PERSISTENT_VOLUME_CLAIMS, storage.claims),
            (PERSISTENT_VOLUMES, storage.volumes),
            (STORAGE_CLASSES, storage.classes),
            (CSI_DRIVERS, storage.csi_drivers),
            (CSI_NODES, storage.csi_nodes),
            (CSI_STORAGE_CAPACITIES, storage.capacities),
            (VOLUME_ATTACHMENTS, storage.attachments),
        )
        self.informers = [informers.get(resource) for resource, _ in followed]
        for informer, (_, objects) in zip(self.informers, followed, strict=True):
            informer.add_handler(partial(self._on_object, objects))

    def _on_object(self, objects: dict[str, Object], old: Object | None, new: Object | None) -> None:
        storage = self._cluster.storage
        storage.put(objects, key_of(new or old or {}), new)
        if objects is storage.attachments:
            if new is None:  # the node can attach another volume
                self._on_change(None)
        elif new is not None:
            self._on_change(key_of(new) if objects is storage.claims else _claim_of_volume(new))
        if objects is storage.claims or objects is storage.volumes:
            self.check_again()

    def check_again(self) -> None:
        """Lets all pods that wait for volumes check their claims again. Must also be called when a node was removed."""
        for changed in self._binding.values():
            changed.set()

    def cancel(self, key: str) -> None:
        """Ends the wait for the volumes of a deleted pod."""
        if key in self._binding:
            self._canceled.add(key)
            self._binding[key].set()

    async def bind(self, pod: PodInfo, reservation: Reservation) -> None:
        """Returns when all claims of the reservation are bound. Raises VolumesNotBound."""
        changed = self._binding[pod.key] = asyncio.Event()
        try:
            async with asyncio.timeout(pod.profile.bind_timeout_s):
                written = {
                    key_of(volume): await self._reserve_volume(volume, claim) for volume, claim in reservation.volumes
                }
                for claim in reservation.new_volumes:
                    written[key_of(claim)] = await self._select_node(claim, reservation.node)
                while not self._is_bound(pod, reservation, written):
                    changed.clear()
                    await changed.wait()
        except TimeoutError as error:
            raise VolumesNotBound("context deadline exceeded") from error
        except (ApiError, TransportError) as error:
            raise VolumesNotBound(str(error)) from error
        finally:
            del self._binding[pod.key]
            self._canceled.discard(pod.key)
            self._cluster.storage.release(reservation)

    async def _reserve_volume(self, volume: Object, claim: Object) -> int:
        """Writes the claim into the volume, unless another pod has done so. Returns the volume's version."""
        name = volume["metadata"]["name"]

        async def attempt() -> int:
            present = await self._client.get(PERSISTENT_VOLUMES, name)
            if volume_fields.claim_ref(present) is not None and not volume_fields.is_reserved_for(present, claim):
                raise VolumesNotBound(f'pv "{name}" is bound to another claim')
            if (bound := bind_volume(present, claim)) is not None:
                present = await self._client.update(PERSISTENT_VOLUMES, bound)
            return int(present["metadata"]["resourceVersion"])

        return await retry_on_conflict(attempt)

    async def _select_node(self, claim: Object, node: str) -> int:
        """Writes the node on the claim. Returns the claim's version."""
        metadata = claim["metadata"]

        async def attempt() -> int:
            present = await self._client.get(PERSISTENT_VOLUME_CLAIMS, metadata["name"], metadata["namespace"])
            annotations = annotations_of(present)
            if annotations.get(volume_fields.SELECTED_NODE) != node and not volume_fields.is_fully_bound(present):
                changed = {**annotations, volume_fields.SELECTED_NODE: node}
                present = {**present, "metadata": {**present["metadata"], "annotations": changed}}
                present = await self._client.update(PERSISTENT_VOLUME_CLAIMS, present)
            return int(present["metadata"]["resourceVersion"])

        return await retry_on_conflict(attempt)

    def _is_bound(self, pod: PodInfo, reservation: Reservation, written: Mapping[str, int]) -> bool:
        """Returns whether all claims are bound to volumes that the node reaches. Raises VolumesNotBound.

        `written` contains the versions of the changed claims and volumes. Older ones in the caches are ignored.
        """
        if pod.key in self._canceled:
            raise VolumesNotBound("pod does not exist any more")
        for volume, _ in reservation.volumes:
            name = key_of(volume)
            present = self._cluster.storage.volumes.get(name)
            is_current = present is None or int(present["metadata"]["resourceVersion"]) >= written[name]
            if is_current and (present is None or volume_fields.claim_ref(present) is None):
                raise VolumesNotBound(f'ClaimRef got reset for pv "{name}"')
        are_bound = [
            self._is_claim_bound(claim, reservation.node, written.get(key_of(claim))) for claim in reservation.claims
        ]
        return all(are_bound)

    def _is_claim_bound(self, claim: Object, node: str, version: int | None) -> bool:
        storage, name = self._cluster.storage, claim["metadata"]["name"]
        present = storage.claims.get(key_of(claim))
        if present is None or present["metadata"]["uid"] != claim["metadata"]["uid"]:
            raise VolumesNotBound(f'persistentvolumeclaim "{name}" not found')
        if version is not None and int(present["metadata"]["resourceVersion"]) < version:
            return False
        volume = storage.volumes.get(present["spec"].get("volumeName", ""))
        row = self._cluster.row_of.get(node)
        if row is None:
            raise VolumesNotBound(f'node "{node}" not found')
        if volume is not None and not is_reached(volume, self._cluster)[row]:
            volume_name = volume["metadata"]["name"]
            raise VolumesNotBound(f'pv "{volume_name}" node affinity doesn\'t match node "{node}"')
        if volume_fields.is_fully_bound(present):
            return volume is not None
        if version is not None and annotations_of(present).get(volume_fields.SELECTED_NODE) != node:
            raise VolumesNotBound(f'provisioning failed for PVC "{name}"')
        return False


def _claim_of_volume(obj: Object) -> str | None:
    """Returns the key of the claim that has the volume, or None for a free volume or another object."""
    reference = volume_fields.claim_ref(obj) if obj["kind"] == "PersistentVolume" else None
    return f"{reference.get('namespace')}/{reference.get('name')}" if reference is not None else None
