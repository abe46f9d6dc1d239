"""The node service: makes volumes available in the paths that the kubelet requests.

kind        NodeStageVolume, once                       NodePublishVolume, for each pod
directory   nothing                                     bind mount of the directory
disk        loop device, file system, mount             bind mount of the staging path, or of the device
"""

import asyncio
import os
import subprocess
from pathlib import Path
from typing import Any

from grpc import StatusCode
from storage import DISK, Storage, Volume, find_device

from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Locks, Rejected, require

_RPC = messages.NodeServiceCapability.RPC
_CAPABILITIES = (_RPC.STAGE_UNSTAGE_VOLUME, _RPC.GET_VOLUME_STATS, _RPC.EXPAND_VOLUME)
FILE_SYSTEM = "ext4"


class Node:
    def __init__(self, storage: Storage, node_id: str, topology: dict[str, str], locks: Locks) -> None:
        self._storage, self._node_id, self._topology, self._locks = storage, node_id, topology, locks

    async def NodeGetInfo(self, request: Any) -> Any:
        topology = {"segments": self._topology} if self._topology else None
        return messages.NodeGetInfoResponse(node_id=self._node_id, accessible_topology=topology)

    async def NodeGetCapabilities(self, request: Any) -> Any:
        found = [{"rpc": {"type": capability}} for capability in _CAPABILITIES]
        return messages.NodeGetCapabilitiesResponse(capabilities=found)

    async def NodeStageVolume(self, request: Any) -> Any:
        require(request, "volume_id", "staging_target_path", "volume_capability")
        with self._locks.hold(request.volume_id):
            volume = self._get_volume(request.volume_id)
            if volume.kind == DISK:
                await asyncio.to_thread(self._stage_disk, volume, request)
        return messages.NodeStageVolumeResponse()

    def _stage_disk(self, volume: Volume, request: Any) -> None:
        mount = request.volume_capability.mount
        if mount.fs_type not in ("", FILE_SYSTEM):
            raise Rejected(StatusCode.INVALID_ARGUMENT, f"file system {mount.fs_type} is not supported")
        device = self._find_device(volume)
        if not device:
            device = _run("losetup", "--find", "--show", self._storage.data_path(volume))
        if request.volume_capability.HasField("block") or _is_mounted(request.staging_target_path):
            return
        if not _run("blkid", "--probe", device, accept=(0, 2)):  # a new disk has no file system
            _run(f"mkfs.{FILE_SYSTEM}", device)
        elif _read_file_system_bytes(device) < volume.size_bytes:  # a larger copy, or a disk that has grown
            _run("e2fsck", "-f", "-p", device, accept=(0, 1))
            _run("resize2fs", device)
        options = ["--options", ",".join(mount.mount_flags)] if mount.mount_flags else []
        _run("mount", *options, device, request.staging_target_path)

    async def NodeUnstageVolume(self, request: Any) -> Any:
        require(request, "volume_id", "staging_target_path")
        with self._locks.hold(request.volume_id):
            await asyncio.to_thread(_unmount, request.staging_target_path)
            volume = self._storage.find_volume(request.volume_id)
            if volume is not None and (device := self._find_device(volume)):
                await asyncio.to_thread(_run, "losetup", "--detach", device)
        return messages.NodeUnstageVolumeResponse()

    async def NodePublishVolume(self, request: Any) -> Any:
        require(request, "volume_id", "target_path", "staging_target_path", "volume_capability")
        with self._locks.hold(request.volume_id):
            volume = self._get_volume(request.volume_id)
            await asyncio.to_thread(self._publish, volume, request)
        return messages.NodePublishVolumeResponse()

    def _publish(self, volume: Volume, request: Any) -> None:
        target = Path(request.target_path)
        if _is_mounted(target):
            return
        if request.volume_capability.HasField("block"):
            source = self._find_device(volume)
            if not source:
                raise Rejected(StatusCode.FAILED_PRECONDITION, f"volume {volume.id} is not staged")
            target.touch()
        else:
            source = request.staging_target_path if volume.kind == DISK else self._storage.data_path(volume)
            target.mkdir(exist_ok=True)
        _run("mount", "--bind", source, target)
        if request.readonly:
            _run("mount", "--options", "remount,bind,ro", target)

    async def NodeUnpublishVolume(self, request: Any) -> Any:
        require(request, "volume_id", "target_path")
        with self._locks.hold(request.volume_id):
            target = Path(request.target_path)
            await asyncio.to_thread(_unmount, target)
            if target.is_dir():
                target.rmdir()
            else:
                target.unlink(missing_ok=True)
        return messages.NodeUnpublishVolumeResponse()

    async def NodeGetVolumeStats(self, request: Any) -> Any:
        require(request, "volume_id", "volume_path")
        volume, path = self._get_volume(request.volume_id), Path(request.volume_path)
        if not path.exists():
            raise Rejected(StatusCode.NOT_FOUND, f"{path} does not exist")
        if not path.is_dir():
            usage = [{"unit": "BYTES", "total": volume.size_bytes}]
            return messages.NodeGetVolumeStatsResponse(usage=usage)
        found = os.statvfs(path)
        block = found.f_frsize
        usage = [
            {
                "unit": "BYTES",
                "total": found.f_blocks * block,
                "available": found.f_bavail * block,
                "used": (found.f_blocks - found.f_bfree) * block,
            },
            {
                "unit": "INODES",
                "total": found.f_files,
                "available": found.f_favail,
                "used": found.f_files - found.f_ffree,
            },
        ]
        return messages.NodeGetVolumeStatsResponse(usage=usage)

    async def NodeExpandVolume(self, request: Any) -> Any:
        require(request, "volume_id", "volume_path")
        with self._locks.hold(request.volume_id):
            volume = self._get_volume(request.volume_id)
            if not Path(request.volume_path).exists():
                raise Rejected(StatusCode.NOT_FOUND, f"{request.volume_path} does not exist")
            if device := self._find_device(volume):
                await asyncio.to_thread(_run, "losetup", "--set-capacity", device)
                if Path(request.volume_path).is_dir():
                    await asyncio.to_thread(_run, "resize2fs", device)
        return messages.NodeExpandVolumeResponse(capacity_bytes=volume.size_bytes)

    def _get_volume(self, volume_id: str) -> Volume:
        volume = self._storage.find_volume(volume_id)
        if volume is None:
            raise Rejected(StatusCode.NOT_FOUND, f"volume {volume_id} does not exist")
        return volume

    def _find_device(self, volume: Volume) -> str:
        """Returns the loop device of a disk that is staged, or an empty string."""
        return find_device(self._storage.data_path(volume)) if volume.kind == DISK else ""


def _read_file_system_bytes(device: str) -> int:
    lines = [line.partition(":") for line in _run("dumpe2fs", "-h", device).splitlines()]
    facts = {name: value.strip() for name, _, value in lines}
    return int(facts["Block count"]) * int(facts["Block size"])


def _is_mounted(path: str | Path) -> bool:
    return subprocess.run(["mountpoint", "--quiet", path]).returncode == 0


def _unmount(path: str | Path) -> None:
    if _is_mounted(path):
        _run("umount", path)


def _run(*command: str | Path, accept: tuple[int, ...] = (0,)) -> str:
    """Returns the output of a program. Raises Rejected if it fails: Kubernetes shows the message and tries again."""
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode not in accept:
        raise Rejected(StatusCode.INTERNAL, f"{command[0]}: {done.stderr.strip()}")
    return done.stdout.strip()
