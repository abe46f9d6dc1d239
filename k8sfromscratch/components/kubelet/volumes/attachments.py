"""Volumes that a controller attaches to this node, such as disks of a cloud.

    kubelet     status.volumesInUse      the controller does not detach these volumes
    controller  status.volumesAttached   the kubelet can mount these volumes

The kubelet reports a volume before it mounts it, and removes it after the volume was unstaged.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, status_of
from k8sfromscratch.api.registry import NODES, VOLUME_ATTACHMENTS
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiLayout, CsiVolume
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.volumes import csi

log = logging.getLogger(__name__)

CHECK_S = 10.0
RETRY_S = 1.0
ATTACH_TIMEOUT_S = 123.0
"""How long a pod waits for a volume before it gets an event. Upstream's value."""
LOOK_FIRST_S, LOOK_MAX_S = 0.1, 2.0
RESOURCE_EXHAUSTED = 8
"""The code of gRPC with which a driver rejects more volumes on a node."""


class Attachments:
    def __init__(
        self,
        client: Client,
        node: Callable[[], Object | None],
        layout: CsiLayout,
        find_driver: Callable[[str], Object | None],
    ) -> None:
        """`node` returns this node's object, or None if it is not registered yet. `find_driver` returns a CSIDriver."""
        self._client, self._node, self._layout, self._find_driver = client, node, layout, find_driver
        self._wanted: Counter[str] = Counter()
        """The volumes for which pods wait or which are being mounted. `layout` records all others."""
        self._changed = asyncio.Event()
        self._reported: tuple[str, list[str]] = "", []
        """The uid of the node object, and the volumes that it contains."""
        self.list_shared: Callable[[], Iterable[CsiVolume]] = tuple
        """Returns the attached volumes that `shared_volumes` records."""

    async def run(self) -> None:
        """Reports the volumes in use when they change, and after the node object was created again."""
        while True:
            self._changed.clear()
            pause_s, node = RETRY_S, self._node()
            if node is not None:
                try:
                    await self._report(node)
                    pause_s = CHECK_S
                except (ApiError, TransportError) as error:
                    log.warning("cannot report the volumes in use: %s", error)
            try:
                async with asyncio.timeout(pause_s):
                    await self._changed.wait()
            except TimeoutError:
                continue

    async def _report(self, node: Object) -> None:
        name, uid, in_use = node["metadata"]["name"], node["metadata"]["uid"], self._list_in_use()
        is_new = self._reported[0] != uid
        if ((status_of(node).get("volumesInUse") or []) if is_new else self._reported[1]) != in_use:
            patch = {"status": {"volumesInUse": in_use or None}}
            await self._client.patch(NODES, name, patch, subresource="status")
        # The annotation comes second, because it lets the controller detach the volumes that the list lacks.
        if is_new and annotations_of(node).get(csi.MANAGED_ATTACHMENT) != "true":
            await self._client.patch(NODES, name, {"metadata": {"annotations": {csi.MANAGED_ATTACHMENT: "true"}}})
        self._reported = uid, in_use

    def update(self) -> None:
        """Must be called after a volume was released."""
        self._changed.set()

    @contextmanager
    def wanted(self, volume: CsiVolume) -> Iterator[None]:
        """Reports the volume as in use during the block, which mounts it."""
        name = volume.unique_name
        self._wanted[name] += 1
        self._changed.set()
        try:
            yield
        finally:
            self._wanted[name] -= 1
            if not self._wanted[name]:
                del self._wanted[name]
            self._changed.set()

    async def wait_listed(self, volume: CsiVolume) -> str:
        """Waits until the node's status lists a wanted volume as attached. Returns the node's name.

        Raises MountFailure, ApiError or TransportError.
        """
        pause_s = LOOK_FIRST_S
        node_name = ""
        try:
            async with asyncio.timeout(ATTACH_TIMEOUT_S):
                while not node_name:
                    node_name = await self._find_attached(volume)
                    if not node_name:
                        await asyncio.sleep(pause_s)
                        pause_s = backoff_s(pause_s, LOOK_MAX_S)
        except TimeoutError as error:
            raise MountFailure.of_attachment(volume.name) from error
        return node_name

    async def wait(self, volume: CsiVolume) -> dict[str, str]:
        """Does the same, but returns what the volume's driver reports about the attachment."""
        name = csi.attachment_name(volume.driver, volume.handle, await self.wait_listed(volume))
        attachment = await self._client.get(VOLUME_ATTACHMENTS, name)
        status = status_of(attachment)
        if not status.get("attached") or is_deleting(attachment):
            message = f"attachment with ID {name} has not been marked as attached"
            raise MountFailure.of_step("MountVolume.WaitForAttach", volume.name, message)
        return dict(status.get("attachmentMetadata") or {})

    async def is_limit_reached(self, volume: CsiVolume) -> bool:
        """Returns whether the driver cannot attach the volume because the node has too many. Raises ApiError or
        TransportError.
        """
        node = self._node()
        if node is None:
            return False
        name = csi.attachment_name(volume.driver, volume.handle, node["metadata"]["name"])
        try:
            attachment = await self._client.get(VOLUME_ATTACHMENTS, name)
        except NotFound:
            return False
        error = status_of(attachment).get("attachError") or {}
        return error.get("errorCode") == RESOURCE_EXHAUSTED

    async def _find_attached(self, volume: CsiVolume) -> str:
        """Returns the name of this node if it reports the volume and the controller has attached it, else "" ."""
        node = self._node()
        if node is None:
            return ""
        present = await self._client.get(NODES, node["metadata"]["name"])
        in_use = status_of(present).get("volumesInUse") or ()
        is_ready = volume.unique_name in in_use and volume.unique_name in csi.attached_volumes(present)
        return str(node["metadata"]["name"]) if is_ready else ""

    def _list_in_use(self) -> list[str]:
        """Leaves out the volumes of a driver that no longer requires attachments, so that the controller deletes these."""
        recorded = [*self._layout.staged(), *self._layout.all_uses()]
        required = [volume for volume in recorded if csi.is_attach_required(self._find_driver(volume.driver))]
        names = {volume.unique_name for volume in (*required, *self.list_shared()) if volume.is_attached}
        return sorted(names | self._wanted.keys())
