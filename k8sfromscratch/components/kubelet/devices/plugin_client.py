"""Client of one device plugin."""

from collections.abc import AsyncIterator, Sequence
from typing import Any

import grpc.aio

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.core.containers.device_allocations import Choice, Device
from k8sfromscratch.node_interfaces.device_plugins.messages import HEALTHY, VERSION, messages

CONNECT_TIMEOUT_S = 10.0
ALLOCATE_TIMEOUT_S = 120.0
PRE_START_TIMEOUT_S = 30.0
"""Upstream's kubelet has the same limits, except for Allocate, which has none there."""


class PluginFailed(Exception):
    """A call failed. The text is in the format of upstream's events: `rpc error: code = Unknown desc = …`."""


class PluginClient:
    """Must be created in a running event loop."""

    def __init__(self, socket: str) -> None:
        self._channel = SocketChannel(socket)
        self._options = messages.DevicePluginOptions()

    async def connect(self) -> None:
        """Reads which optional methods the plugin has. Must be called first. Closes the client if it raises PluginFailed.

        Like upstream's kubelet, ignores the options in the plugin's registration, which many plugins omit.
        """
        method = f"/{VERSION}.DevicePlugin/GetDevicePluginOptions"
        try:
            self._options = await self._channel.call(
                method, messages.Empty(), messages.DevicePluginOptions, CONNECT_TIMEOUT_S, wait_for_ready=True
            )
        except grpc.aio.AioRpcError as error:
            await self.close()
            raise PluginFailed(f"failed to get device plugin options: {_describe(error)}") from error

    async def watch_devices(self) -> AsyncIterator[list[Device]]:
        """Yields all devices each time that they change. Raises PluginFailed if the plugin ends."""
        try:
            async for answer in self._channel.stream(
                f"/{VERSION}.DevicePlugin/ListAndWatch", messages.Empty(), messages.ListAndWatchResponse
            ):
                yield [
                    Device(d.ID, d.health == HEALTHY, tuple(node.ID for node in d.topology.nodes))
                    for d in answer.devices
                ]
        except grpc.aio.AioRpcError as error:
            raise PluginFailed(_describe(error)) from error

    async def select(self, choice: Choice) -> tuple[str, ...]:
        """Returns the devices to allocate. Calls GetPreferredAllocation if the plugin has it. Raises PluginFailed."""
        if not self._options.get_preferred_allocation_available:
            return choice.select()
        wanted = {
            "available_deviceIDs": sorted(choice.free.union(choice.reused)),
            "must_include_deviceIDs": choice.reused,
            "allocation_size": choice.size,
        }
        try:
            answer = await self._call("GetPreferredAllocation", "PreferredAllocation", container_requests=[wanted])
        except PluginFailed as error:
            raise PluginFailed(f"device plugin GetPreferredAllocation rpc failed with err: {error}") from error
        return choice.select(answer.container_responses[0].deviceIDs if answer.container_responses else ())

    async def allocate(self, devices: Sequence[str]) -> bytes:
        """Returns the encoded ContainerAllocateResponse. Raises PluginFailed."""
        answer = await self._call("Allocate", "Allocate", container_requests=[{"devices_ids": devices}])
        if not answer.container_responses:
            raise PluginFailed("no containers return in allocation response")
        return bytes(answer.container_responses[0].SerializeToString())

    async def prepare_start(self, devices: Sequence[str]) -> None:
        """Lets the plugin prepare the devices for a new container, if it wants to. Raises PluginFailed."""
        if self._options.pre_start_required:
            try:
                await self._call(
                    "PreStartContainer", "PreStartContainer", timeout_s=PRE_START_TIMEOUT_S, devices_ids=devices
                )
            except PluginFailed as error:
                raise PluginFailed(f"device plugin PreStartContainer rpc failed with err: {error}") from error

    async def close(self) -> None:
        await self._channel.close()

    async def _call(self, method: str, kind: str, *, timeout_s: float = ALLOCATE_TIMEOUT_S, **fields: Any) -> Any:
        request, response = getattr(messages, f"{kind}Request")(**fields), getattr(messages, f"{kind}Response")
        try:
            return await self._channel.call(f"/{VERSION}.DevicePlugin/{method}", request, response, timeout_s)
        except grpc.aio.AioRpcError as error:
            raise PluginFailed(_describe(error)) from error


def _describe(error: grpc.aio.AioRpcError) -> str:
    name = error.code().name.title().replace("_", "")
    return f"rpc error: code = {name} desc = {error.details()}"
