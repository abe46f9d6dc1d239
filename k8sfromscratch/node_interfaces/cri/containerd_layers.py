"""Finds the layers of an image on disk with containerd's own API, since CRI v1 has no such request.

containerd mounts images for containers by itself only since version 2.1, which the supported releases of Debian and
Ubuntu do not have.

    ImageStatus (CRI) ─► info: the digest of all layers together ─► Snapshots.View ─► the mounts of a read-only snapshot

The snapshot is removed at once. Its directories belong to the image.
"""

import json
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

SNAPSHOTTER = "overlayfs"
_SERVICE = "/containerd.services.snapshots.v1.Snapshots/"
_METADATA = (("containerd-namespace", "k8s.io"),)

_messages = load_proto("containerd_snapshots")


async def find_layers(channel: SocketChannel, image_info: Mapping[str, str], timeout_s: float) -> Sequence[str]:
    """Returns the directories of an image's layers, the uppermost first. `image_info` is from CRI's verbose status.

    Raises grpc.aio.AioRpcError.
    """

    async def call(method: str, request: Any, response: Any) -> Any:
        return await channel.call(_SERVICE + method, request, response, timeout_s, _METADATA)

    key = f"kfs-view-{uuid.uuid4()}"
    parent = json.loads(image_info["info"])["chainID"]
    request = _messages.ViewSnapshotRequest(snapshotter=SNAPSHOTTER, key=key, parent=parent)
    answer = await call("View", request, _messages.ViewSnapshotResponse)
    await call("Remove", _messages.RemoveSnapshotRequest(snapshotter=SNAPSHOTTER, key=key), _messages.Empty)
    return _layers(answer.mounts[0])


def _layers(mount: Any) -> Sequence[str]:
    """An image with one layer has a bind mount instead of an overlay."""
    for option in mount.options:
        if option.startswith("lowerdir="):
            return str(option).removeprefix("lowerdir=").split(":")
    return [str(mount.source)]
