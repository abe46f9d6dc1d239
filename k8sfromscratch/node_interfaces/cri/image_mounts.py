"""Mounts images as volumes of containers, for both of our servers (KEP-4639).

    DIRECTORY/SANDBOX_ID/IMAGE_ID/      the files of the image, read-only

The containers of a sandbox share these mounts, which end with the sandbox. Upstream's kubelet requests them. Ours mounts
images itself, because containerd can do this only since version 2.1.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory

FindLayers = Callable[[str], Awaitable[tuple[str, Sequence[str]] | None]]
"""Returns the id of an image and the directories of its layers, the uppermost first, or None if it is missing."""


class ImageMounts:
    """The mounted images of all sandboxes."""

    def __init__(self, directory: Path, find_layers: FindLayers) -> None:
        self._directory, self._find_layers = directory, find_layers

    async def resolve(self, config: Any, sandbox_id: str) -> None:
        """Mounts the images of a ContainerConfig, and sets `host_path` and `image_ref` of these mounts in it.

        Raises Rejected.
        """
        for mount in (each for each in config.mounts if each.image.image):
            if mount.host_path or not mount.readonly:
                message = f"{mount.container_path}: the mount of an image must be read-only and have no host path"
                raise Rejected(StatusCode.INVALID_ARGUMENT, message)
            found = await self._find_layers(mount.image.image)
            if found is None:
                raise Rejected(StatusCode.NOT_FOUND, f"image {mount.image.image!r} not found")
            mount.image.image_ref, layers = found
            path = f"{sandbox_id}/{mount.image.image_ref.removeprefix('sha256:')}"
            try:
                self._mount(path, layers, mount.image_sub_path or ".")
            except OSError as error:
                message = f"cannot mount {mount.image_sub_path or '/'} of image {mount.image.image!r}: {error.strerror}"
                raise Rejected(StatusCode.INVALID_ARGUMENT, message) from error
            mount.host_path = str(self._directory / path / mount.image_sub_path)

    def _mount(self, path: str, layers: Sequence[str], sub_path: str) -> None:
        """Raises OSError, also if `sub_path` is not a directory of the image. Its links could lead to the machine."""
        with Directory.at(self._directory, make_mode=0o700) as root, root.make_directory(path, 0o755) as target:
            if os.fstat(target.descriptor).st_dev == os.fstat(root.descriptor).st_dev:
                mounts.mount_layers(layers, target.descriptor)
        with Directory.at(self._directory / path) as image:
            image.open_directory(sub_path).close()

    async def release(self, sandbox_id: str) -> None:
        """Unmounts the images of a sandbox whose containers were removed."""
        if (self._directory / sandbox_id).exists():
            await asyncio.to_thread(self._unmount, sandbox_id)

    def _unmount(self, sandbox_id: str) -> None:
        with Directory.at(self._directory) as root:
            with root.open_directory(sandbox_id) as of_sandbox:
                mounts.unmount_below(of_sandbox)
            root.delete(sandbox_id)
