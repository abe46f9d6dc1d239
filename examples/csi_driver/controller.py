"""The controller service: creates, deletes, copies and extends volumes.

Kubernetes repeats each request until it succeeds, also after a crash in the middle. Each method must therefore accept
that it has already done its work. The comments name the rules of the CSI specification.
"""

import asyncio
from typing import Any

from grpc import StatusCode
from storage import DIRECTORY, DISK, Snapshot, Storage, Volume, find_volume_id

from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Locks, Rejected, require

TOPOLOGY_KEY = "topology.files.example.com/node"
DEFAULT_BYTES = 1 << 30
ALIGNMENT_BYTES = 1 << 20

_Mode = messages.VolumeCapability.AccessMode
_MODES = {_Mode.SINGLE_NODE_WRITER, _Mode.SINGLE_NODE_READER_ONLY}
_RPC = messages.ControllerServiceCapability.RPC
_CAPABILITIES = (
    _RPC.CREATE_DELETE_VOLUME,
    _RPC.LIST_VOLUMES,
    _RPC.GET_CAPACITY,
    _RPC.CREATE_DELETE_SNAPSHOT,
    _RPC.LIST_SNAPSHOTS,
    _RPC.CLONE_VOLUME,
    _RPC.EXPAND_VOLUME,
)


class Controller:
    def __init__(self, storage: Storage, topology: dict[str, str], locks: Locks) -> None:
        """`topology` describes the nodes that reach the storage. If all nodes do, it is empty."""
        self._storage, self._topology, self._locks = storage, topology, locks

    async def ControllerGetCapabilities(self, request: Any) -> Any:
        found = [{"rpc": {"type": capability}} for capability in _CAPABILITIES]
        return messages.ControllerGetCapabilitiesResponse(capabilities=found)

    # Volumes

    async def CreateVolume(self, request: Any) -> Any:
        require(request, "name", "volume_capabilities")
        kind = _choose_kind(request)
        if kind == DISK and not self._topology:
            raise Rejected(StatusCode.INVALID_ARGUMENT, "volumes that all nodes reach are directories, not disks")
        self._check_topology(request.accessibility_requirements)
        with self._locks.hold(find_volume_id(request.name)):
            source = self._find_source(request.volume_content_source)
            size_bytes = _choose_size(request.capacity_range, source.size_bytes if source is not None else 0)
            if source is not None and source.kind != kind:
                raise Rejected(StatusCode.INVALID_ARGUMENT, f"the source is a {source.kind}, the volume a {kind}")
            known = next((volume for volume in self._storage.volumes() if volume.name == request.name), None)
            if known is not None:
                # "already exists and is incompatible": ALREADY_EXISTS. "already exists and is compatible": OK.
                has_size = _is_in_range(known.size_bytes, request.capacity_range)
                if not has_size or known.kind != kind or known.source != (source.id if source is not None else ""):
                    raise Rejected(StatusCode.ALREADY_EXISTS, f"volume {request.name} exists with other properties")
                return messages.CreateVolumeResponse(volume=self._describe(known))
            if size_bytes > self._storage.free_bytes():
                raise Rejected(StatusCode.RESOURCE_EXHAUSTED, f"the node has no space for {size_bytes} bytes")
            created = await asyncio.to_thread(self._storage.create_volume, request.name, kind, size_bytes, source)
            return messages.CreateVolumeResponse(volume=self._describe(created))

    async def DeleteVolume(self, request: Any) -> Any:
        require(request, "volume_id")
        with self._locks.hold(request.volume_id):
            if self._storage.find_volume(request.volume_id) is not None:  # "does not exist": OK
                await asyncio.to_thread(self._storage.delete_volume, request.volume_id)
        return messages.DeleteVolumeResponse()

    async def ValidateVolumeCapabilities(self, request: Any) -> Any:
        require(request, "volume_id", "volume_capabilities")
        volume = self._get_volume(request.volume_id)
        if problem := _explain_capabilities(request.volume_capabilities, volume.kind):
            return messages.ValidateVolumeCapabilitiesResponse(message=problem)
        confirmed = {"volume_capabilities": request.volume_capabilities, "volume_context": request.volume_context}
        return messages.ValidateVolumeCapabilitiesResponse(confirmed=confirmed)

    async def ControllerExpandVolume(self, request: Any) -> Any:
        require(request, "volume_id", "capacity_range")
        with self._locks.hold(request.volume_id):
            volume = self._get_volume(request.volume_id)
            size_bytes = max(_choose_size(request.capacity_range, 0), volume.size_bytes)
            if size_bytes > volume.size_bytes:
                self._storage.resize_volume(volume, size_bytes)
            # The node service extends the file system.
            return messages.ControllerExpandVolumeResponse(
                capacity_bytes=size_bytes, node_expansion_required=volume.kind == DISK
            )

    async def ListVolumes(self, request: Any) -> Any:
        page, token = _select_page(self._storage.volumes(), request)
        entries = [{"volume": self._describe(volume)} for volume in page]
        return messages.ListVolumesResponse(entries=entries, next_token=token)

    async def GetCapacity(self, request: Any) -> Any:
        segments = dict(request.accessible_topology.segments)
        is_here = not segments or segments == self._topology
        return messages.GetCapacityResponse(available_capacity=self._storage.free_bytes() if is_here else 0)

    # Snapshots

    async def CreateSnapshot(self, request: Any) -> Any:
        require(request, "name", "source_volume_id")
        with self._locks.hold(request.source_volume_id):
            known = next((found for found in self._storage.snapshots() if found.name == request.name), None)
            if known is not None and known.volume_id != request.source_volume_id:
                raise Rejected(StatusCode.ALREADY_EXISTS, f"snapshot {request.name} is of another volume")
            if known is None:
                volume = self._get_volume(request.source_volume_id)
                known = await asyncio.to_thread(self._storage.create_snapshot, request.name, volume)
            return messages.CreateSnapshotResponse(snapshot=_describe_snapshot(known))

    async def DeleteSnapshot(self, request: Any) -> Any:
        require(request, "snapshot_id")
        with self._locks.hold(request.snapshot_id):
            if self._storage.find_snapshot(request.snapshot_id) is not None:
                await asyncio.to_thread(self._storage.delete_snapshot, request.snapshot_id)
        return messages.DeleteSnapshotResponse()

    async def ListSnapshots(self, request: Any) -> Any:
        found = [
            snapshot
            for snapshot in self._storage.snapshots()
            if request.snapshot_id in ("", snapshot.id) and request.source_volume_id in ("", snapshot.volume_id)
        ]
        page, token = _select_page(found, request)
        entries = [{"snapshot": _describe_snapshot(snapshot)} for snapshot in page]
        return messages.ListSnapshotsResponse(entries=entries, next_token=token)

    def _get_volume(self, volume_id: str) -> Volume:
        volume = self._storage.find_volume(volume_id)
        if volume is None:
            raise Rejected(StatusCode.NOT_FOUND, f"volume {volume_id} does not exist")
        return volume

    def _find_source(self, source: Any) -> Volume | Snapshot | None:
        match source.WhichOneof("type"):
            case "volume":
                return self._get_volume(source.volume.volume_id)
            case "snapshot":
                snapshot = self._storage.find_snapshot(source.snapshot.snapshot_id)
                if snapshot is None:
                    raise Rejected(StatusCode.NOT_FOUND, f"snapshot {source.snapshot.snapshot_id} does not exist")
                return snapshot
        return None

    def _check_topology(self, requirements: Any) -> None:
        """The volume must be in one of the requisite topologies, and this driver has only one."""
        allowed = [dict(topology.segments) for topology in requirements.requisite]
        if allowed and self._topology and self._topology not in allowed:
            raise Rejected(StatusCode.RESOURCE_EXHAUSTED, "the volume must be on another node")

    def _describe(self, volume: Volume) -> Any:
        source = {"snapshot": {"snapshot_id": volume.source}}
        if volume.source.startswith("v-"):
            source = {"volume": {"volume_id": volume.source}}
        return messages.Volume(
            volume_id=volume.id,
            capacity_bytes=volume.size_bytes,
            accessible_topology=[{"segments": self._topology}] if self._topology else [],
            content_source=source if volume.source else None,
        )


def _describe_snapshot(snapshot: Snapshot) -> Any:
    return messages.Snapshot(
        snapshot_id=snapshot.id,
        source_volume_id=snapshot.volume_id,
        size_bytes=snapshot.size_bytes,
        creation_time={"seconds": snapshot.created_at_s},
        ready_to_use=True,
    )


def _choose_kind(request: Any) -> str:
    """A StorageClass selects disks with the parameter `kind: disk`. Block volumes are always disks."""
    is_block = any(capability.HasField("block") for capability in request.volume_capabilities)
    kind = DISK if is_block else request.parameters.get("kind", DIRECTORY)
    problem = _explain_capabilities(request.volume_capabilities, kind)
    if kind not in (DIRECTORY, DISK):
        problem = f"parameter kind: {kind!r} is not {DIRECTORY} or {DISK}"
    if problem:
        raise Rejected(StatusCode.INVALID_ARGUMENT, problem)
    return kind


def _explain_capabilities(capabilities: Any, kind: str) -> str:
    """Returns why a volume cannot have the capabilities, or an empty string."""
    if any(capability.access_mode.mode not in _MODES for capability in capabilities):
        return "a volume belongs to one node"
    if kind == DIRECTORY and any(capability.HasField("block") for capability in capabilities):
        return "a directory is not a block device"
    return ""


def _choose_size(wanted: Any, smallest: int) -> int:
    """Returns the size of a new volume. Raises Rejected if the range contains none."""
    size_bytes = max(wanted.required_bytes or min(DEFAULT_BYTES, wanted.limit_bytes or DEFAULT_BYTES), smallest)
    size_bytes = -(-size_bytes // ALIGNMENT_BYTES) * ALIGNMENT_BYTES
    if not _is_in_range(size_bytes, wanted):
        raise Rejected(StatusCode.OUT_OF_RANGE, f"the smallest possible size is {size_bytes} bytes")
    return size_bytes


def _is_in_range(size_bytes: int, wanted: Any) -> bool:
    return wanted.required_bytes <= size_bytes and (not wanted.limit_bytes or size_bytes <= wanted.limit_bytes)


def _select_page(items: list[Any], request: Any) -> tuple[list[Any], str]:
    """Returns the items from `starting_token` on, and the token of the next page."""
    if request.starting_token and not request.starting_token.isdigit():
        raise Rejected(StatusCode.ABORTED, f"starting_token {request.starting_token!r} is not valid")
    start = int(request.starting_token or 0)
    end = start + (request.max_entries or len(items))
    return items[start:end], str(end) if end < len(items) else ""
