"""The volumes of the class local-path on this node. `volume_store.upkeep` does the work on the disk, in threads.

Only a process in the node's mount namespace can mount their images, so this is the kubelet's job and not the provisioner's.
"""

import asyncio
import logging
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.decisions.thresholds import Threshold
from k8sfromscratch.components.kubelet.volumes.expansion import NodeExpansion, Resize
from k8sfromscratch.volume_store.store import VolumeStore
from k8sfromscratch.volume_store.upkeep import Upkeep

log = logging.getLogger(__name__)

GROW_S = 0.25
TIDY_S = 1.0
"""The intervals while a volume has less space than its claim. A writer gets ENOSPC if it fills its free space faster."""
IDLE_S = 5.0
DISK_SIGNALS = ("nodefs.available", "imagefs.available")


class LocalVolumes:
    def __init__(
        self,
        root: Path,
        thresholds: Sequence[Threshold],
        expansion: NodeExpansion,
        events: EventRecorder,
        env: Env,
        *,
        makes_images: bool,
    ) -> None:
        def find_threshold(disk_bytes: int) -> int:
            return max((each.minimum.of(disk_bytes) for each in thresholds if each.signal in DISK_SIGNALS), default=0)

        self._root, self._expansion, self._events, self._env = root, expansion, events, env
        self._upkeep = Upkeep(VolumeStore(root), find_threshold, makes_images=makes_images)
        self._prepared = asyncio.Event()
        self._is_confined = False

    def has(self, persistent: Object) -> bool:
        """Returns whether this is one of our provisioner's volumes."""
        is_ours = annotations_of(persistent).get(volume_fields.PROVISIONED_BY) == volume_fields.LOCAL_PROVISIONER
        return is_ours and persistent["spec"].get("local") == {"path": str(self._root / persistent["metadata"]["name"])}

    async def set_up(self, pod: Object, persistent: Object) -> None:
        """Mounts the volume's image, and creates it for a new volume. Raises OSError."""
        name = persistent["metadata"]["name"]
        if obstacle := await self._prepare(name, int(volume_fields.capacity_of(persistent))):
            text = f'volume "{name}" is a plain directory without a limit, because {obstacle}'
            self._events.event(pod, "Warning", "VolumeNotLimited", text)

    async def expand(self, pod: Object, persistent: Object) -> None:
        async def find_resize() -> Resize:
            return partial(self._prepare, persistent["metadata"]["name"])

        await self._expansion.expand(pod, persistent, find_resize)

    async def _prepare(self, name: str, claim_bytes: int) -> str:
        obstacle = await asyncio.to_thread(self._upkeep.prepare, name, claim_bytes)
        self._prepared.set()
        return obstacle

    async def keep_growing(self) -> None:
        while True:
            self._prepared.clear()
            self._is_confined = await asyncio.to_thread(self._upkeep.grow)
            try:
                await asyncio.wait_for(self._prepared.wait(), GROW_S if self._is_confined else IDLE_S)
            except TimeoutError:
                continue

    async def keep_tidy(self) -> None:
        while True:
            try:
                await asyncio.to_thread(self._upkeep.tidy, self._env.clock.now().timestamp())
            except OSError as error:
                log.warning("cannot free the space of local volumes: %s", error)
            await asyncio.sleep(TIDY_S if self._is_confined else IDLE_S)
