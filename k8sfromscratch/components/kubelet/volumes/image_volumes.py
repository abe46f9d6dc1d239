"""Mounts images as volumes of pods.

    ROOT/pods/UID/volumes/kubernetes.io~image/NAME     the files of the image, read-only

A volume gets its image before the first container that uses it starts, and keeps it until the pod ends. For `volumes`,
it is a hostPath volume. `volumes` also unmounts it, with the other volumes of the pod.
"""

import os
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.images.pull import Images
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.node_interfaces.cri.interface import Runtime


class ImageVolumes:
    """The image volumes of all pods."""

    def __init__(self, pods_root: Path, runtime: Runtime, images: Images) -> None:
        self._root = pods_root
        self._runtime = runtime
        self._images = images

    async def mount(self, pod: Object, container: Object) -> None:
        """Mounts the images that a container uses, unless another container of the pod already uses them.

        Raises ImageProblem, RuntimeFailure or OSError.
        """
        used = {mount["name"] for mount in container.get("volumeMounts") or ()}
        for volume in pod["spec"].get("volumes") or ():
            if volume.get("image") is None or volume["name"] not in used:
                continue
            with Directory.at(self._root) as pods, pods.make_directory(_path(pod, volume), 0o750) as directory:
                if os.fstat(directory.descriptor).st_dev != os.fstat(pods.descriptor).st_dev:
                    continue
                image = await self._images.ensure_volume(pod, container, volume["image"])
                mounts.mount_layers(await self._runtime.image_layers(image.ref), directory.descriptor)

    def as_host_paths(self, pod: Object) -> Object:
        """Returns the pod with its image volumes as hostPath volumes."""
        volumes = pod["spec"].get("volumes") or []
        if all(volume.get("image") is None for volume in volumes):
            return pod
        resolved = [
            volume
            if volume.get("image") is None
            else {"name": volume["name"], "hostPath": {"path": f"{self._root}/{_path(pod, volume)}"}}
            for volume in volumes
        ]
        return {**pod, "spec": {**pod["spec"], "volumes": resolved}}


def _path(pod: Object, volume: Object) -> str:
    return f"{pod['metadata']['uid']}/volumes/kubernetes.io~image/{volume['name']}"
