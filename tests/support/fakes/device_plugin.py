"""Device plugin for tests: copies of /dev/null, which containers get under other names.

    python -m tests.support.fakes.device_plugin DIRECTORY RESOURCE

The file DIRECTORY/devices.txt contains the ids of the devices, and `!` before those that are unhealthy. The plugin appends
each call to DIRECTORY/calls.txt.
"""

import asyncio
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from k8sfromscratch.node_interfaces.device_plugins.messages import HEALTHY, UNHEALTHY, messages
from k8sfromscratch.node_interfaces.device_plugins.server import serve_plugin

SCAN_S = 0.05
DEVICES, CALLS = "devices.txt", "calls.txt"


class NullDevices:
    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def _note(self, method: str, devices: Any) -> None:
        with (self._directory / CALLS).open("a") as file:
            file.write(f"{method} {' '.join(sorted(devices))}\n")

    async def ListAndWatch(self, request: Any) -> AsyncIterator[Any]:
        known = None
        while True:
            names = (self._directory / DEVICES).read_text().split()
            if names != known:
                known = names
                yield messages.ListAndWatchResponse(
                    devices=[
                        {"ID": name.strip("!"), "health": UNHEALTHY if name[0] == "!" else HEALTHY} for name in names
                    ]
                )
            await asyncio.sleep(SCAN_S)

    async def GetPreferredAllocation(self, request: Any) -> Any:
        """Prefers the last devices."""
        (wanted,) = request.container_requests
        preferred = sorted(wanted.available_deviceIDs)[-wanted.allocation_size :]
        return messages.PreferredAllocationResponse(container_responses=[{"deviceIDs": preferred}])

    async def Allocate(self, request: Any) -> Any:
        (wanted,) = request.container_requests
        self._note("Allocate", wanted.devices_ids)
        nodes = [
            {"host_path": "/dev/null", "container_path": f"/dev/{n}", "permissions": "rw"} for n in wanted.devices_ids
        ]
        mount = {"host_path": str(self._directory), "container_path": "/plugin", "read_only": True}
        answer = {
            "envs": {"DEVICES": ",".join(sorted(wanted.devices_ids))},
            "devices": nodes,
            "mounts": [mount],
            "annotations": {"example.com/plugin": "yes"},
        }
        return messages.AllocateResponse(container_responses=[answer])

    async def PreStartContainer(self, request: Any) -> Any:
        self._note("PreStartContainer", request.devices_ids)
        return messages.PreStartContainerResponse()


if __name__ == "__main__":
    asyncio.run(serve_plugin(sys.argv[2], NullDevices(Path(sys.argv[1])), Path(sys.argv[1]) / "kubelet/device-plugins"))
