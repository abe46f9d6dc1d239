"""Client for the requests of CRI's ImageService that only the cleanup of images needs.

Its server can differ from the container runtime (`--image-service-endpoint`).
"""

import json
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

TIMEOUT_S = 120.0
PINNED_FILTER = 'labels."io.cri-containerd.pinned"==pinned'

_messages = load_proto("cri_images")
_containerd = load_proto("containerd_images")


@record
class ImageDisk:
    """A directory on the file system of the images, and what they use."""

    directory: Path
    used_bytes: int
    inodes_used: int


class ImageService:
    """Client of one server. `endpoint` is a `unix:///path` URL. All methods raise RuntimeFailure."""

    def __init__(self, endpoint: str) -> None:
        self._channel = SocketChannel(endpoint.removeprefix("unix://"))

    async def remove_image(self, image_id: str) -> None:
        """Removes the image with all its names."""
        request = _messages.RemoveImageRequest(image={"image": image_id})
        await self._call("/runtime.v1.ImageService/RemoveImage", request, _messages.RemoveImageResponse)

    async def image_directory(self) -> Path | None:
        """Returns a directory on the file system of the images, or None if the server cannot return it."""
        found = await self.image_disk()
        return None if found is None else found.directory

    async def image_disk(self) -> ImageDisk | None:
        """Returns what the images use, or None if the server does not know it."""
        method, request = "/runtime.v1.ImageService/ImageFsInfo", _messages.ImageFsInfoRequest()
        try:
            found = await self._channel.call(method, request, _messages.ImageFsInfoResponse, TIMEOUT_S)
        except grpc.aio.AioRpcError as error:
            if error.code() is grpc.StatusCode.UNIMPLEMENTED:
                return None  # cri-dockerd
            raise RuntimeFailure(error.details() or error.code().name) from error
        for disk in found.image_filesystems:
            return ImageDisk(Path(disk.fs_id.mountpoint), disk.used_bytes.value, disk.inodes_used.value)
        return None

    async def pinned_images(self) -> set[str]:
        """Returns the ids of the images that must stay: pinned ones, and that of the sandboxes.

        containerd before version 1.7.3 does not report them, so its configuration and its labels are read.
        """
        request = _messages.ListImagesRequest()
        listed = await self._call("/runtime.v1.ImageService/ListImages", request, _messages.ListImagesResponse)
        names = await self._labeled_names() | {await self._sandbox_image()}
        return {image.id for image in listed.images if image.pinned or not names.isdisjoint(image.repo_tags)}

    async def _sandbox_image(self) -> str:
        request = _messages.StatusRequest(verbose=True)
        status = await self._call("/runtime.v1.RuntimeService/Status", request, _messages.StatusResponse)
        return str(json.loads(status.info.get("config") or "{}").get("sandboxImage") or "")

    async def _labeled_names(self) -> set[str]:
        method, request = "/containerd.services.images.v1.Images/List", _containerd.ListImagesRequest
        metadata = (("containerd-namespace", "k8s.io"),)
        try:
            found = await self._channel.call(
                method, request(filters=[PINNED_FILTER]), _containerd.ListImagesResponse, TIMEOUT_S, metadata
            )
        except grpc.aio.AioRpcError as error:
            if error.code() is grpc.StatusCode.UNIMPLEMENTED:
                return set()  # another runtime, which reports its pinned images
            raise RuntimeFailure(error.details() or error.code().name) from error
        return {image.name for image in found.images}

    async def _call(self, method: str, request: Any, response: Any) -> Any:
        try:
            return await self._channel.call(method, request, response, TIMEOUT_S)
        except grpc.aio.AioRpcError as error:
            raise RuntimeFailure(error.details() or error.code().name) from error

    async def close(self) -> None:
        await self._channel.close()
