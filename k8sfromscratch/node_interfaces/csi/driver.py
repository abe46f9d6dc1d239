"""Client of one storage driver: calls the methods of its CSI services over a Unix socket.

    driver = Driver("/var/lib/kubelet/plugins/example/csi.sock")
    info = await driver.call("Node", "NodeGetInfo")
    await driver.call("Node", "NodeUnpublishVolume", volume_id="v1", target_path="/mnt/v1")

The names of services, methods and fields are those of the CSI specification.
"""

from typing import Any

import grpc
import grpc.aio

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.node_interfaces.csi.messages import messages

CALL_TIMEOUT_S = 120.0
"""Upstream's kubelet uses the same value."""

_UNCERTAIN = {
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.RESOURCE_EXHAUSTED,
    grpc.StatusCode.ABORTED,
}


_INFEASIBLE = {grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.OUT_OF_RANGE, grpc.StatusCode.NOT_FOUND}


class DriverError(Exception):
    """A call failed. The text is in the format of upstream's events: `rpc error: code = NotFound desc = …`."""

    def __init__(self, code: grpc.StatusCode, message: str) -> None:
        name = "Canceled" if code is grpc.StatusCode.CANCELLED else code.name.title().replace("_", "")
        super().__init__(f"rpc error: code = {name} desc = {message}")
        self.code = code

    @property
    def is_uncertain(self) -> bool:
        """Returns whether the driver may have completed the operation, or may still be working on it."""
        return self.code in _UNCERTAIN

    @property
    def is_exhausted(self) -> bool:
        """Returns whether the driver has no space for the volume, at least at this place."""
        return self.code is grpc.StatusCode.RESOURCE_EXHAUSTED

    @property
    def is_volume_unknown(self) -> bool:
        return self.code is grpc.StatusCode.NOT_FOUND

    @property
    def is_unimplemented(self) -> bool:
        return self.code is grpc.StatusCode.UNIMPLEMENTED

    @property
    def is_infeasible(self) -> bool:
        """Returns whether the same request will always fail."""
        return self.code in _INFEASIBLE


class Driver:
    """Must be created in a running event loop."""

    def __init__(self, socket_path: str) -> None:
        self.socket_path = socket_path
        self._channel = SocketChannel(socket_path)

    async def call(self, service: str, method: str, /, *, timeout_s: float = CALL_TIMEOUT_S, **fields: Any) -> Any:
        """Returns the response message. Raises DriverError."""
        request, response = getattr(messages, f"{method}Request"), getattr(messages, f"{method}Response")
        try:
            return await self._channel.call(f"/csi.v1.{service}/{method}", request(**fields), response, timeout_s)
        except grpc.aio.AioRpcError as error:
            raise DriverError(error.code(), error.details() or "") from error

    async def close(self) -> None:
        await self._channel.close()
