"""CSI driver for tests of the kubelet: bind mounts of directories, with recorded calls, errors and delays."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Rejected, serve_driver, serve_registration

_RPC = messages.NodeServiceCapability.RPC


@dataclass
class DirectoryDriver:
    """Volumes are directories or block devices in `root`. The handle is the name.

    Tests set `errors` and `delays` for methods, and read `calls`.
    """

    root: Path
    name: str = "dir.example.com"
    node_id: str = "node-1"
    topology: dict[str, str] = field(default_factory=dict)
    volumes_max: int = 0
    capabilities: tuple[int, ...] = (_RPC.STAGE_UNSTAGE_VOLUME,)
    errors: dict[str, Rejected] = field(default_factory=dict)
    delays: dict[str, asyncio.Event] = field(default_factory=dict)
    """A method waits for its event."""
    calls: list[tuple[str, Any]] = field(default_factory=list)

    def requests(self, method: str) -> list[Any]:
        return [request for name, request in self.calls if name == method]

    def methods(self) -> list[str]:
        """Returns the calls that change volumes."""
        return [name for name, _ in self.calls if not name.startswith("NodeGet")]

    async def NodeGetInfo(self, request: Any) -> Any:
        await self._note("NodeGetInfo", request)
        topology = {"segments": self.topology}
        return messages.NodeGetInfoResponse(
            node_id=self.node_id, max_volumes_per_node=self.volumes_max, accessible_topology=topology
        )

    async def NodeGetCapabilities(self, request: Any) -> Any:
        found = [{"rpc": {"type": capability}} for capability in self.capabilities]
        return messages.NodeGetCapabilitiesResponse(capabilities=found)

    async def NodeStageVolume(self, request: Any) -> Any:
        await self._note("NodeStageVolume", request)
        if not request.volume_capability.HasField("block"):
            self._bind(self.root / request.volume_id, Path(request.staging_target_path))
        return messages.NodeStageVolumeResponse()

    async def NodeUnstageVolume(self, request: Any) -> Any:
        await self._note("NodeUnstageVolume", request)
        _unmount(Path(request.staging_target_path))
        return messages.NodeUnstageVolumeResponse()

    async def NodePublishVolume(self, request: Any) -> Any:
        await self._note("NodePublishVolume", request)
        target = Path(request.target_path)
        if request.volume_capability.HasField("block"):
            target.touch()
            self._bind(self.root / request.volume_id, target)
        else:
            source = Path(request.staging_target_path) if request.staging_target_path else self.root / request.volume_id
            source.mkdir(exist_ok=True)
            target.mkdir(exist_ok=True)
            self._bind(source, target)
        return messages.NodePublishVolumeResponse()

    async def NodeUnpublishVolume(self, request: Any) -> Any:
        await self._note("NodeUnpublishVolume", request)
        target = Path(request.target_path)
        _unmount(target)
        if target.is_dir():
            target.rmdir()
        target.unlink(missing_ok=True)
        return messages.NodeUnpublishVolumeResponse()

    async def NodeExpandVolume(self, request: Any) -> Any:
        await self._note("NodeExpandVolume", request)
        return messages.NodeExpandVolumeResponse(capacity_bytes=request.capacity_range.required_bytes)

    async def NodeGetVolumeStats(self, request: Any) -> Any:
        await self._note("NodeGetVolumeStats", request)
        usage = [
            {"unit": "BYTES", "total": 100, "available": 60, "used": 40},
            {"unit": "INODES", "total": 10, "available": 9, "used": 1},
        ]
        return messages.NodeGetVolumeStatsResponse(usage=usage)

    async def _note(self, method: str, request: Any) -> None:
        self.calls.append((method, request))
        if method in self.delays:
            await self.delays[method].wait()
        if method in self.errors:
            raise self.errors[method]

    def _bind(self, source: Path, target: Path) -> None:
        if target.resolve() in mounts.mount_points(target):
            return
        with Directory.at(target.parent) as parent, parent.locate(target.name) as place:
            source_descriptor = os.open(source, os.O_PATH)
            try:
                mounts.bind(source_descriptor, place)
            finally:
                os.close(source_descriptor)


def _unmount(target: Path) -> None:
    if target.exists() and target.resolve() in mounts.mount_points(target):
        with Directory.at(target.parent) as parent, parent.locate(target.name) as place:
            mounts.unmount(place)


@asynccontextmanager
async def registered_driver(driver: DirectoryDriver, kubelet_root: Path) -> AsyncIterator[None]:
    """Serves the driver and registers it at the kubelet with this root directory.

    The names of the sockets are short, because the path of a Unix socket has at most 107 characters.
    """
    endpoint = driver.root / "csi.sock"
    registry = kubelet_root / "plugins_registry"
    registry.mkdir(parents=True, exist_ok=True)
    async with (
        serve_driver(endpoint, driver),
        serve_registration(registry / f"{driver.name.partition('.')[0]}.sock", driver.name, endpoint),
    ):
        yield
