"""The server of storage drivers: its sockets."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.node_interfaces.csi.driver import Driver, DriverError
from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import serve_driver


class Identity:
    def __init__(self, version: str) -> None:
        self._version = version

    async def GetPluginInfo(self, request: Any) -> Any:
        return messages.GetPluginInfoResponse(name="example", vendor_version=self._version)


async def read_version(socket: Path) -> str:
    driver = Driver(str(socket))
    try:
        return str((await driver.call("Identity", "GetPluginInfo")).vendor_version)
    finally:
        await driver.close()


def test_an_ending_process_keeps_the_socket_of_its_successor(tmp_path: Path) -> None:
    """A new pod can start before the old one has ended."""

    async def main() -> None:
        socket = tmp_path / "csi.sock"
        old, new = serve_driver(socket, Identity("old")), serve_driver(socket, Identity("new"))
        await old.__aenter__()
        assert await read_version(socket) == "old"
        await new.__aenter__()
        await old.__aexit__(None, None, None)
        assert await read_version(socket) == "new"
        await new.__aexit__(None, None, None)
        assert list(tmp_path.iterdir()) == []

    asyncio.run(main())


def test_a_call_fails_if_its_connection_is_closed(tmp_path: Path) -> None:
    """The kubelet closes it when the driver is gone. The task of the caller must continue."""
    socket, started = tmp_path / "csi.sock", asyncio.Event()

    class Hanging:
        async def NodeGetInfo(self, request: Any) -> None:
            started.set()
            await asyncio.Event().wait()

    async def main() -> None:
        async with serve_driver(socket, Hanging()):
            driver = Driver(str(socket))
            call = asyncio.create_task(driver.call("Node", "NodeGetInfo"))
            await started.wait()
            await driver.close()
            for later in (call, driver.call("Node", "NodeGetInfo")):
                with pytest.raises(DriverError, match="code = Canceled desc = the connection was closed") as caught:
                    await later
                assert caught.value.is_uncertain

    asyncio.run(main())
