"""Serves a storage driver: CSI services on a Unix socket, and the registration at the kubelet.

A service is an object with a method for each RPC that it supports. grpc answers the others with UNIMPLEMENTED:

    class Node:
        async def NodeGetInfo(self, request):
            return messages.NodeGetInfoResponse(node_id="node-1")

        async def NodeUnpublishVolume(self, request):
            require(request, "volume_id", "target_path")
            if is_busy(request.volume_id):
                raise Rejected(StatusCode.INTERNAL, "the volume is busy")
            ...

    async with serve_driver(Path("/csi/csi.sock"), Identity(), Node()):
        ...
"""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import grpc
from google.protobuf.message import Message

from k8sfromscratch.component_base.grpc.server import Rejected as Rejected
from k8sfromscratch.component_base.grpc.server import serve_socket
from k8sfromscratch.node_interfaces import plugin_registration
from k8sfromscratch.node_interfaces.csi.messages import messages

SERVICES: Mapping[str, tuple[str, ...]] = {
    "Identity": ("GetPluginInfo", "GetPluginCapabilities", "Probe"),
    "Controller": (
        "CreateVolume",
        "DeleteVolume",
        "ControllerPublishVolume",
        "ControllerUnpublishVolume",
        "ValidateVolumeCapabilities",
        "ListVolumes",
        "GetCapacity",
        "ControllerGetCapabilities",
        "CreateSnapshot",
        "DeleteSnapshot",
        "ListSnapshots",
        "GetSnapshot",
        "ControllerExpandVolume",
        "ControllerGetVolume",
        "ControllerModifyVolume",
    ),
    "Node": (
        "NodeStageVolume",
        "NodeUnstageVolume",
        "NodePublishVolume",
        "NodeUnpublishVolume",
        "NodeGetVolumeStats",
        "NodeExpandVolume",
        "NodeGetCapabilities",
        "NodeGetInfo",
    ),
}


def require(request: Any, *fields: str) -> None:
    """Rejects a request with INVALID_ARGUMENT if one of its fields is missing or empty."""
    for name in fields:
        value = getattr(request, name)
        is_present = request.HasField(name) if isinstance(value, Message) else bool(value)
        if not is_present:
            raise Rejected(grpc.StatusCode.INVALID_ARGUMENT, f"{name} is missing")


class Locks:
    """Allows one operation for each volume at a time. The specification requires ABORTED for a second one."""

    def __init__(self) -> None:
        self._held: set[str] = set()

    @contextmanager
    def hold(self, volume_id: str) -> Iterator[None]:
        if volume_id in self._held:
            raise Rejected(grpc.StatusCode.ABORTED, f"another operation for {volume_id} has not ended")
        self._held.add(volume_id)
        try:
            yield
        finally:
            self._held.discard(volume_id)


@asynccontextmanager
async def serve_driver(socket: Path, *services: object) -> AsyncIterator[None]:
    """Serves the objects during the block. Each method belongs to the CSI service of its name."""
    found = {
        f"csi.v1.{name}": {
            method: (getattr(service, method), getattr(messages, f"{method}Request"))
            for method in methods
            for service in services
            if hasattr(service, method)
        }
        for name, methods in SERVICES.items()
    }
    async with serve_socket(socket, found):
        yield


@asynccontextmanager
async def serve_registration(
    socket: Path, name: str, endpoint: Path, on_status: Callable[[str], None] = lambda error: None
) -> AsyncIterator[None]:
    """Registers a driver at the kubelet, in the same way as the sidecar node-driver-registrar.

    `socket` is a new path in /var/lib/kubelet/plugins_registry, and `endpoint` the driver's own socket. The kubelet
    removes the driver after the block. `on_status` gets the kubelet's error message, or an empty string.
    """
    async with plugin_registration.serve_registration(socket, "CSIPlugin", name, endpoint, ("1.0.0",), on_status):
        yield
