"""Deletes unused images if the disk is almost full. `images.decisions.garbage` selects them.

It checks the disk every 5 minutes. The eviction manager also calls it if the disk is under pressure, before it evicts a
pod.
"""

import asyncio
import logging
import os
from collections.abc import Iterable
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.images.decisions.garbage import (
    GarbageLimits,
    ImageGarbage,
    UnusedImage,
    describe_failure,
)
from k8sfromscratch.components.kubelet.images.image_service import ImageService
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.node_interfaces.cri.interface import Image, Runtime, RuntimeFailure

log = logging.getLogger(__name__)

DETECTION_S = 30.0
COLLECTION_S = 300.0
"""Upstream's interval."""


class ImageCollector:
    """Deletes unused images. `node` is the object for events."""

    def __init__(
        self,
        service: ImageService,
        runtime: Runtime,
        pods: Pods,
        events: EventRecorder,
        env: Env,
        node: Object,
        limits: GarbageLimits,
    ) -> None:
        self._service, self._runtime, self._pods, self._events, self._env = service, runtime, pods, events, env
        self._node = node
        self._garbage = ImageGarbage(limits)
        self._lock = asyncio.Lock()
        self.deleted_count = 0
        self.directory: Path | None = None
        """A directory on the file system of the images, or None if the runtime has not returned it.

        Without it, no images are deleted: cri-dockerd also does not return which images must stay.
        """

    async def run(self) -> None:
        collected_s = self._env.clock.monotonic()
        while True:
            try:
                if self.directory is None:
                    self.directory = await self._service.image_directory()
                if self._env.clock.monotonic() >= collected_s + COLLECTION_S:
                    collected_s = self._env.clock.monotonic()
                    await self.collect()
                else:
                    await self._list_unused()
            except (RuntimeFailure, OSError) as error:
                log.warning("cannot check the images: %s", error)
            await asyncio.sleep(DETECTION_S)

    async def collect(self) -> None:
        """Deletes images until the disk has enough space, if it is almost full. Raises RuntimeFailure or OSError."""
        async with self._lock:
            unused = await self._list_unused()
            if self.directory is None:
                return
            disk = os.statvfs(self.directory)
            available, capacity = disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize
            excess_bytes = self._garbage.find_excess_bytes(available, capacity)
            if excess_bytes and (freed_bytes := await self._delete(unused, excess_bytes)) < excess_bytes:
                message = describe_failure(available, capacity, freed_bytes)
                self._events.event(self._node, "Warning", "FreeDiskSpaceFailed", message)

    async def delete_unused(self) -> None:
        """Deletes all unused images. Raises RuntimeFailure."""
        async with self._lock:
            unused = await self._list_unused()
            if self.directory is not None:
                await self._delete(unused, None)

    async def _list_unused(self) -> list[UnusedImage]:
        images = await self._runtime.images()
        containers = [container for _, container in await self._runtime.list_containers()]
        used = {name for container in containers for name in (container.image, container.image_ref)}
        used |= _find_mentioned(images, self._pods.objects()) | await self._service.pinned_images()
        now = self._env.clock.now()
        self._garbage.observe([(image.id, image.size_bytes) for image in images], used, now)
        return self._garbage.list_unused(now)

    async def _delete(self, unused: Iterable[UnusedImage], wanted_bytes: int | None) -> int:
        freed_bytes = 0
        for image in unused:
            if wanted_bytes is not None and freed_bytes >= wanted_bytes:
                break
            try:
                await self._service.remove_image(image.id)
            except RuntimeFailure as error:
                log.warning("image %s was not deleted: %s", image.id, error)
                continue
            log.info("deleted the unused image %s (%d bytes)", image.id, image.size_bytes)
            freed_bytes += image.size_bytes
            self.deleted_count += 1
        return freed_bytes


def _find_mentioned(images: Iterable[Image], pods: Iterable[Object]) -> set[str]:
    """Returns the ids of the images that the containers and volumes of pods name.

    A volume uses the files of its image, although no container was created from it.
    """
    names = set()
    for pod in pods:
        if spec.is_terminal(pod):
            continue
        volumes = [
            volume["image"].get("reference") for volume in pod["spec"].get("volumes") or () if volume.get("image")
        ]
        for text in [*(container.get("image") for container in spec.all_containers(pod)), *volumes]:
            try:
                names.add(str(parse_image_name(text or "")))
            except ValueError:
                continue  # no image can have this name
    return {image.id for image in images if not names.isdisjoint((*image.tags, *image.digests))}
