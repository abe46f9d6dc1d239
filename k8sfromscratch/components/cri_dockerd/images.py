"""CRI's methods for images."""

import json
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_dockerd.docker_state import convert_image
from k8sfromscratch.components.cri_dockerd.engine import Engine
from k8sfromscratch.node_interfaces.cri.cri_messages import messages


class Images:
    def __init__(self, engine: Engine) -> None:
        self._engine = engine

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
        data = image["GraphDriver"]["Data"] or {}
        layers = [data.get("UpperDir", ""), *data.get("LowerDir", "").split(":")]
        info = {"layers": json.dumps([layer for layer in layers if layer])} if request.verbose else {}
        return messages.ImageStatusResponse(image=convert_image(image), info=info)

    async def PullImage(self, request: Any) -> Any:
        name = request.image.image
        # An empty configuration prevents the package from sending the credentials of this process's user.
        credentials = (
            {"username": request.auth.username, "password": request.auth.password} if request.HasField("auth") else {}
        )

        def pull(client: Any) -> None:
            for event in client.pull(name, stream=True, decode=True, auth_config=credentials):
                if "error" in event:
                    raise Rejected(StatusCode.UNKNOWN, event["error"])

        await self._engine.call(pull)
        image = await self._engine.find_image(name)
        if image is None:
            raise Rejected(StatusCode.NOT_FOUND, f"image {name!r} was removed after the pull")
        return messages.PullImageResponse(image_ref=image["Id"])

    async def RemoveImage(self, request: Any) -> Any:
        """Removes all names of the image. Docker refuses if a container uses it."""
        image = await self._engine.find_image(request.image.image)
        names = (image["RepoTags"] or [image["Id"]]) if image else []

        def remove(client: Any) -> None:
            for name in names:
                client.remove_image(name)

        await self._engine.call(remove)
        return messages.RemoveImageResponse()
