"""CRI's methods for images."""

import asyncio
import json
from pathlib import Path
from subprocess import PIPE
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.native_runtime import pull_process
from k8sfromscratch.native_runtime.images import ImageStore, StoredImage
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.requests import describe_image_user


class Images:
    def __init__(self, store: ImageStore, root: Path) -> None:
        self._store, self._root = store, root

    async def ListImages(self, request: Any) -> Any:
        found = await asyncio.to_thread(self._store.list_images)
        return messages.ListImagesResponse(images=[_convert(image) for image in found])

    async def ImageFsInfo(self, request: Any) -> Any:
        found = await asyncio.to_thread(self._store.list_images)
        used_bytes = {"value": sum(image.size_bytes for image in found)}
        disk = {"fs_id": {"mountpoint": str(self._root)}, "used_bytes": used_bytes}
        return messages.ImageFsInfoResponse(image_filesystems=[disk])

    async def ImageStatus(self, request: Any) -> Any:
        """With `verbose`, `info` contains the directories of the layers, the uppermost first."""
        image = await asyncio.to_thread(self._store.find, request.image.image)
        if image is None:
            return messages.ImageStatusResponse()
        info = {"layers": json.dumps(self._list_layers(image))} if request.verbose else {}
        return messages.ImageStatusResponse(image=_convert(image), info=info)

    async def find_layers(self, name: str) -> tuple[str, list[str]] | None:
        """Returns the id of an image and the directories of its layers, or None if it is missing."""
        image = await asyncio.to_thread(self._store.find, name)
        return None if image is None else (image.id, self._list_layers(image))

    def _list_layers(self, image: StoredImage) -> list[str]:
        return [str(self._store.layer_path(layer)) for layer in image.layers]

    async def PullImage(self, request: Any) -> Any:
        credentials = [request.auth.username, request.auth.password] if request.HasField("auth") else None
        wanted = {"root": str(self._store.root), "name": request.image.image, "credentials": credentials}
        process = await asyncio.create_subprocess_exec(*pull_process.COMMAND, stdin=PIPE, stdout=PIPE)
        assert process.stdin is not None and process.stdout is not None
        try:
            process.stdin.write(json.dumps(wanted).encode() + b"\n")
            output = await process.stdout.read()
        finally:
            process.stdin.close()
            code = await process.wait()
        result = json.loads(output) if output else {"error": f"the process of the pull has ended with the code {code}"}
        if "error" in result:
            raise Rejected(StatusCode.UNKNOWN, result["error"])
        return messages.PullImageResponse(image_ref=result["id"])

    async def RemoveImage(self, request: Any) -> Any:
        """Removes all names of the image. Containers keep their layers."""
        await asyncio.to_thread(self._remove, request.image.image)
        return messages.RemoveImageResponse()

    def _remove(self, name: str) -> None:
        if image := self._store.find(name):
            self._store.remove(image.id)
            self._store.delete_unused_layers()


def _convert(image: StoredImage) -> dict[str, Any]:
    """Returns the fields of an Image."""
    return {
        "id": image.id,
        "repo_tags": image.names,
        "repo_digests": image.digests,
        "size": image.size_bytes,
        "pinned": image.is_pinned,
        **describe_image_user(image.config.get("User") or ""),
    }
