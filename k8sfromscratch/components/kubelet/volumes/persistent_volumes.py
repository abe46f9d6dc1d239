"""Persistent volumes of pods: finds the volume of each claim, and makes it available on this node.

    pod's volume ──► claim (must be bound) ──► persistent volume ──► plugin for its source ──► path on this node

`PLUGINS` contains a function for each kind of volume source that needs no driver: the runtime mounts the path into the
containers. `csi_volumes` mounts those of CSI drivers, and `nfs_volumes` those of NFS servers, also the ones that are
defined in the pod's spec. `local_volumes` first mounts those of the class local-path, and `shared_volumes` provides those
of the class shared.
After a volume is set up, a pod keeps it even if its claim is being deleted.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.volume_plugins import find_plugin
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiVolume
from k8sfromscratch.components.kubelet.volumes.csi_volumes import CsiVolumes, Usage
from k8sfromscratch.components.kubelet.volumes.group_ownership import set_group
from k8sfromscratch.components.kubelet.volumes.host_paths import check_host_path, check_local_path
from k8sfromscratch.components.kubelet.volumes.local_volumes import LocalVolumes
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.components.kubelet.volumes.nfs_volumes import KIND as NFS
from k8sfromscratch.components.kubelet.volumes.nfs_volumes import NfsVolumes
from k8sfromscratch.components.kubelet.volumes.shared_volumes import SharedVolumes
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.lifecycle.volume_copies import RESTORE_FROM
from k8sfromscratch.core.pods.node_selection import is_selected_by_volume
from k8sfromscratch.linux.beneath import Directory

Plugin = Callable[[Object, Object], Awaitable[Path]]
"""(pod, persistent volume) -> its path on this node. Can be repeated. Raises OSError or ConfigError."""

DRIVER = "csi"


@record
class ReadyVolume:
    path: Path
    is_block_device: bool
    csi: CsiVolume | None = None
    persistent: Object | None = None


class PersistentVolumes:
    """The persistent volumes that are set up for pods."""

    def __init__(
        self,
        client: Client,
        root: Path,
        node: Callable[[], Object | None],
        csi_volumes: CsiVolumes,
        nfs_volumes: NfsVolumes,
        measurements: Measurements,
        local_volumes: LocalVolumes | None = None,
        shared_volumes: SharedVolumes | None = None,
    ) -> None:
        """`root` is the kubelet's directory, and `node` returns this node's object, or None if it is not registered yet."""
        self._root = root
        self._measurements, self._local, self._shared = measurements, local_volumes, shared_volumes
        self._client, self._node, self._csi, self._nfs = client, node, csi_volumes, nfs_volumes
        self._ready: dict[str, dict[str, ReadyVolume]] = {}
        """Pod's uid -> name in `spec.volumes` -> volume."""

    async def set_up(self, pod: Object, volume: Object, *, is_refresh: bool) -> None:
        """Makes one volume of the pod available. With `is_refresh`, also updates its content and its size.

        Raises MountFailure.
        """
        ready = self._ready.setdefault(pod["metadata"]["uid"], {})
        known = ready.get(volume["name"])
        if known is None:
            ready[volume["name"]] = await self._set_up(pod, volume)
        elif is_refresh and known.csi is not None:
            await self._csi.refresh(pod, volume, known.persistent)
        elif is_refresh and known.persistent and self._local and self._local.has(known.persistent):
            await self._local.expand(pod, known.persistent)
        elif known.persistent and self._shared and self._shared.has(known.persistent):
            try:
                await (
                    self._shared.expand(pod, known.persistent) if is_refresh else self._shared.check(known.persistent)
                )
            except OSError as error:
                raise MountFailure.of_step("MountVolume.SetUp", known.path.name, error) from error

    async def _set_up(self, pod: Object, volume: Object) -> ReadyVolume:
        if DRIVER in volume or NFS in volume:
            persistent = None
        else:
            try:
                persistent = await self._find_volume(pod, volume)
            except MountFailure:
                raise
            except (ConfigError, ApiError, TransportError) as error:
                raise MountFailure.of_claim(volume["name"], error) from error
        plugin = find_plugin(volume if persistent is None else persistent["spec"])
        with self._measurements.measure_storage("volume_mount", plugin):
            return await self._mount(pod, volume, persistent)

    async def _mount(self, pod: Object, volume: Object, persistent: Object | None) -> ReadyVolume:
        """`persistent` is None if the pod's spec contains the source."""
        if persistent is None:
            if DRIVER in volume:
                return await self._set_up_csi(pod, volume, None)
            return await self._set_up_nfs(pod, volume["name"], volume[NFS], None)
        if "ReadWriteOncePod" in volume_fields.access_modes(persistent):
            from k8sfromscratch.components.kubelet.volumes import single_pod

            single_pod.reserve(self._root, pod["metadata"]["uid"], persistent)
        if DRIVER in persistent["spec"]:
            return await self._set_up_csi(pod, volume, persistent)
        name = persistent["metadata"]["name"]
        if NFS in persistent["spec"]:
            return await self._set_up_nfs(pod, name, persistent["spec"][NFS], persistent)
        kind = next((kind for kind in PLUGINS if kind in persistent["spec"]), None)
        if kind is None:
            supported = ", ".join((*PLUGINS, DRIVER, NFS))
            problem = f"persistent volume {name}: its source is not supported (supported: {supported})"
            raise MountFailure.of_claim(volume["name"], problem)
        try:
            if self._local and self._local.has(persistent):
                await self._local.set_up(pod, persistent)
                await self._local.expand(pod, persistent)
            if self._shared and self._shared.has(persistent):
                path = await self._shared.set_up(pod, persistent)
                await self._shared.expand(pod, persistent)
            else:
                path = await PLUGINS[kind](pod, persistent)
        except MountFailure:
            raise
        except (ConfigError, OSError, ApiError, TransportError) as error:
            raise MountFailure.of_step("MountVolume.SetUp", name, error) from error
        return ReadyVolume(path, persistent["spec"].get("volumeMode") == "Block", persistent=persistent)

    async def _set_up_csi(self, pod: Object, volume: Object, persistent: Object | None) -> ReadyVolume:
        found = await self._csi.set_up(pod, volume, persistent)
        path = self._csi.path_of(found, pod["metadata"]["uid"])
        return ReadyVolume(path, found.is_block, found, persistent)

    async def _set_up_nfs(self, pod: Object, name: str, source: Object, persistent: Object | None) -> ReadyVolume:
        """`name` is that of the persistent volume, or of the volume in the pod's spec."""
        options = (persistent or {"spec": {}})["spec"].get("mountOptions") or ()
        try:
            path = await self._nfs.set_up(pod["metadata"]["uid"], name, source, options)
        except (ConfigError, OSError) as error:
            raise MountFailure.of_step("MountVolume.SetUp", name, error) from error
        return ReadyVolume(path, is_block_device=False, persistent=persistent)

    async def tear_down(self, uid: str) -> None:
        """Releases the volumes of CSI drivers, of NFS servers and of the shared storage. Raises OSError."""
        await self._nfs.tear_down(uid)
        await self._csi.tear_down(uid)
        if self._shared:
            await self._shared.tear_down(uid)

    def has_driver_volumes(self, uid: str) -> bool:
        """Returns whether the pod's end depends on a CSI driver, which can be slow."""
        return self._csi.has_volumes(uid)

    def list_ready(self) -> list[tuple[str, str, ReadyVolume]]:
        """Returns the pod's uid, the name in its spec, and the volume, for all pods."""
        return [(uid, name, volume) for uid, volumes in self._ready.items() for name, volume in volumes.items()]

    async def measure_csi(self, volume: CsiVolume, uid: str) -> Usage | None:
        """Returns what the driver reports, or None if it does not measure. Raises ConfigError or DriverError."""
        return await self._csi.measure(volume, uid)

    async def measure_shared(self, persistent: Object) -> Usage | None:
        """Reads the volume again, because it may have grown. Raises OSError, ApiError or TransportError."""
        if self._shared is None:
            return None
        return await self._shared.measure(await self._client.get(PERSISTENT_VOLUMES, persistent["metadata"]["name"]))

    def find(self, uid: str, name: str) -> ReadyVolume:
        """Returns a volume of a pod. `set_up` must have been called."""
        return self._ready[uid][name]

    def list_groups(self, uid: str) -> list[int]:
        volumes = (ready.persistent for ready in self._ready.get(uid, {}).values() if ready.persistent)
        return sorted({group for group in map(volume_fields.read_group, volumes) if group is not None})

    def forget_pod(self, uid: str) -> None:
        self._ready.pop(uid, None)

    async def _find_volume(self, pod: Object, volume: Object) -> Object:
        """Returns the persistent volume that is bound to the claim of a pod's volume."""
        namespace, uid = pod["metadata"]["namespace"], pod["metadata"]["uid"]
        is_ephemeral = "ephemeral" in volume
        name = (
            volume_fields.ephemeral_claim_name(pod, volume)
            if is_ephemeral
            else volume["persistentVolumeClaim"]["claimName"]
        )
        claim = await self._client.get(PERSISTENT_VOLUME_CLAIMS, name, namespace)
        problem = ""
        if is_ephemeral and not volume_fields.is_owned_by_pod(claim, uid):
            problem = "PVC was not created for the pod (pod is not owner)"
        elif is_deleting(claim):
            problem = "PVC is being deleted"
        elif not volume_fields.is_fully_bound(claim):  # the phase follows a moment later
            problem = "PVC is not bound"
        if problem:
            raise ConfigError(f"error processing PVC {namespace}/{name}: {problem}")
        persistent = await self._client.get(PERSISTENT_VOLUMES, claim["spec"]["volumeName"])
        if (volume_fields.claim_ref(persistent) or {}).get("uid") != claim["metadata"]["uid"]:
            raise ConfigError(f"error processing PVC {namespace}/{name}: its volume is bound to another claim")
        _check_open(persistent)
        if not (self._shared and self._shared.has(persistent)):  # that module names the storage's failure
            self._check_node(persistent)
        return persistent

    def _check_node(self, persistent: Object) -> None:
        """Raises ConfigError if the volume is on another node. The scheduler does not check pods with a `nodeName`."""
        node = self._node()
        if node is not None and not is_selected_by_volume(node, persistent):
            name = persistent["metadata"]["name"]
            raise MountFailure(
                f'MountVolume.NodeAffinity check failed for volume "{name}" : no matching NodeSelectorTerms'
            )


def _check_open(persistent: Object) -> None:
    """Raises ConfigError while a command replaces or moves the files. Each node has a shared volume's earlier ones."""
    name, annotations = persistent["metadata"]["name"], annotations_of(persistent)
    if volume_fields.CLOSED in annotations:
        raise ConfigError(
            f"a command works on the volume {name}. If it was interrupted, repeat it, or run"
            f" `kubectl annotate pv {name} {volume_fields.CLOSED}-`"
        )
    if RESTORE_FROM in annotations and volume_fields.is_shared(persistent):
        raise ConfigError(f"the volume {name} waits for its files from a backup: run `kfs cluster apply`")


async def set_up_local(pod: Object, persistent: Object) -> Path:
    """Checks that a directory or a block device exists, and gives the pod's `fsGroup` access to a directory."""
    path, name = Path(persistent["spec"]["local"]["path"]), persistent["metadata"]["name"]
    if persistent["spec"].get("mountOptions"):
        raise ConfigError(f"persistent volume {name}: mountOptions are not supported for local volumes")
    is_device = persistent["spec"].get("volumeMode") == "Block"
    check_local_path(name, path, is_device=is_device)
    security = pod["spec"].get("securityContext") or {}
    if not is_device and security.get("fsGroup") is not None:
        only_on_mismatch = security.get("fsGroupChangePolicy") == "OnRootMismatch"
        await asyncio.to_thread(_give_to_group, path, int(security["fsGroup"]), only_on_mismatch)
    return path


def _give_to_group(host_path: Path, gid: int, only_on_mismatch: bool) -> None:
    with Directory.at(host_path) as directory:
        set_group(directory, gid, only_on_mismatch=only_on_mismatch)


async def set_up_host_path(pod: Object, persistent: Object) -> Path:
    check_host_path({"name": persistent["metadata"]["name"], "hostPath": persistent["spec"]["hostPath"]})
    return Path(persistent["spec"]["hostPath"]["path"])


PLUGINS: Mapping[str, Plugin] = {"local": set_up_local, "hostPath": set_up_host_path}
