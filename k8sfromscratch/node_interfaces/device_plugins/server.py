"""Serves a device plugin, and registers it at the kubelet.

A plugin is an object with a method for each RPC that it supports:

    class Fuse:
        async def ListAndWatch(self, request):
            yield messages.ListAndWatchResponse(devices=[{"ID": "fuse", "health": HEALTHY}])
            await asyncio.Event().wait()

        async def Allocate(self, request):
            node = {"container_path": "/dev/fuse", "host_path": "/dev/fuse", "permissions": "rw"}
            return messages.AllocateResponse(container_responses=[{"devices": [node]} for _ in request.container_requests])

    await serve_plugin("example.com/fuse", Fuse())

The kubelet considers all devices unhealthy when the stream of ListAndWatch ends.
"""

import asyncio
import logging
from pathlib import Path

import grpc.aio

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.component_base.grpc.server import serve_socket
from k8sfromscratch.node_interfaces.device_plugins.messages import VERSION, messages

log = logging.getLogger(__name__)

DIRECTORY = Path("/var/lib/kubelet/device-plugins")
KUBELET_SOCKET = "kubelet.sock"
METHODS = {
    "ListAndWatch": "Empty",
    "GetPreferredAllocation": "PreferredAllocationRequest",
    "Allocate": "AllocateRequest",
    "PreStartContainer": "PreStartContainerRequest",
}
"""The methods of a plugin with the names of their requests. `serve_plugin` adds GetDevicePluginOptions."""
SCAN_S = 1.0
CALL_TIMEOUT_S = 10.0


async def serve_plugin(resource: str, plugin: object, directory: Path = DIRECTORY) -> None:
    """Serves the plugin until canceled. `resource` is the name of its devices in pods, such as `example.com/fuse`.

    Registers the plugin each time that the kubelet starts, because the kubelet then deletes the sockets of all plugins.
    Raises grpc.aio.AioRpcError if the kubelet rejects the plugin.
    """
    socket = directory / f"{resource.replace('/', '_')}.sock"
    methods = {
        name: (getattr(plugin, name), getattr(messages, request))
        for name, request in METHODS.items()
        if hasattr(plugin, name)
    }
    options = messages.DevicePluginOptions(
        pre_start_required="PreStartContainer" in methods,
        get_preferred_allocation_available="GetPreferredAllocation" in methods,
    )

    async def get_options(request: object) -> object:
        return options

    methods["GetDevicePluginOptions"] = (get_options, messages.Empty)
    request = messages.RegisterRequest(version=VERSION, endpoint=socket.name, resource_name=resource, options=options)
    while True:
        kubelet = await _wait_for_socket(directory / KUBELET_SOCKET)
        async with serve_socket(socket, {f"{VERSION}.DevicePlugin": methods}):
            if await _register(directory / KUBELET_SOCKET, request):
                while socket.exists() and _identify(directory / KUBELET_SOCKET) == kubelet:
                    await asyncio.sleep(SCAN_S)


async def _register(kubelet: Path, request: object) -> bool:
    """Returns false if the kubelet does not respond, for example because it restarts."""
    channel = SocketChannel(str(kubelet))
    try:
        await channel.call(f"/{VERSION}.Registration/Register", request, messages.Empty, CALL_TIMEOUT_S)
        return True
    except grpc.aio.AioRpcError as error:
        if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
            raise
        log.warning("the kubelet does not respond: %s", error.details())
        await asyncio.sleep(SCAN_S)
        return False
    finally:
        await channel.close()


async def _wait_for_socket(path: Path) -> tuple[int, int]:
    if not path.exists():
        log.warning("waiting for the kubelet: %s does not exist", path)
    while (found := _identify(path)) is None:
        await asyncio.sleep(SCAN_S)
    return found


def _identify(path: Path) -> tuple[int, int] | None:
    """Returns a value that changes when the socket is created again, or None if it does not exist."""
    try:
        status = path.stat()
    except FileNotFoundError:
        return None
    return status.st_ino, status.st_ctime_ns
