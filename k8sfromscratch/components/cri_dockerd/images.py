"""CRI's methods for images."""

import asyncio
import json
import threading
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_dockerd.docker_state import convert_image
from k8sfromscratch.components.cri_dockerd.engine import Engine, ignored_if_missing
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.pull_threads import run_pull


class Images:
    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._removing = asyncio.Lock()
        """Docker fails if two requests remove the same image at the same time."""

    async def ListImages(self, request: Any) -> Any:
        found = await self._engine.call(lambda client: client.images())
        return messages.ListImagesResponse(images=[convert_image(image) for image in found])

    async def ImageFsInfo(self, request: Any) -> Any:
        found = await self._engine.call(lambda client: client.info())
        return messages.ImageFsInfoResponse(image_filesystems=[{"fs_id": {"mountpoint": found["DockerRootDir"]}}])

    async def ImageStatus(self, request: Any) -> Any:
        """With `verbose`, `info` contains the directories of the layers, the uppermost first."""
        image = await self._engine.find_image(request.image.image)
        if image is None:
            return messages.ImageStatusResponse()
        info = {"layers": json.dumps(_list_layers(image))} if request.verbose else {}
        return messages.ImageStatusResponse(image=convert_image(image), info=info)

    async def find_layers(self, name: str) -> tuple[str, list[str]] | None:
        """Returns the id of an image and the directories of its layers, or None if it is missing."""
        image = await self._engine.find_image(name)
        return None if image is None else (image["Id"], _list_layers(image))

    async def PullImage(self, request: Any) -> Any:
        name = request.image.image
        # An empty configuration prevents the package from sending the credentials of this process's user.
        credentials = (
            {"username": request.auth.username, "password": request.auth.password} if request.HasField("auth") else {}
        )

        canceled = threading.Event()

        def pull(client: Any) -> None:
            for event in client.pull(name, stream=True, decode=True, auth_config=credentials):
                if "error" in event:
                    raise Rejected(StatusCode.UNKNOWN, event["error"])
                if canceled.is_set():
                    return  # dockerd ends the pull with its connection

        await run_pull(lambda: self._engine.call_blocking(pull), canceled.set)
        image = await self._engine.find_image(name)
        if image is None:
            raise Rejected(StatusCode.NOT_FOUND, f"image {name!r} was removed after the pull")
        return messages.PullImageResponse(image_ref=image["Id"])

    async def RemoveImage(self, request: Any) -> Any:
        """Removes all names of the image. Docker refuses if a container uses it."""
        async with self._removing:
            if image := await self._engine.find_image(request.image.image):
                # The last tag of a repository takes its digests with it, and the last name the image.
                for name in (*(image["RepoTags"] or ()), *(image["RepoDigests"] or ()), image["Id"]):
                    await self._remove(name)
        return messages.RemoveImageResponse()

    async def _remove(self, name: str) -> None:
        with ignored_if_missing():
            await self._engine.call(lambda client: client.remove_image(name))


def _list_layers(image: dict[str, Any]) -> list[str]:
    data = image["GraphDriver"]["Data"] or {}
    return [layer for layer in (data.get("UpperDir", ""), *data.get("LowerDir", "").split(":")) if layer]
