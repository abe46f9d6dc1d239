"""CSI volumes of pods: mounts them, extends them when their claims grow, and releases them after the pod.

    `attachments` ─► `csi_requests` ─► `csi_mounter` ─► path for the containers

If a CSIDriver sets `requiresRepublish`, its volumes are published again at each refresh, for example with new tokens.
"""

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.client import Client, EventRecorder, Informer
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.components.kubelet.volumes.attachments import Attachments
from k8sfromscratch.components.kubelet.volumes.csi_drivers import CsiDrivers
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiLayout, CsiVolume
from k8sfromscratch.components.kubelet.volumes.csi_mounter import CsiMounter
from k8sfromscratch.components.kubelet.volumes.csi_requests import CsiRequests, VolumeUse
from k8sfromscratch.components.kubelet.volumes.expansion import NodeExpansion, Resize
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.node_interfaces.csi.driver import DriverError
from k8sfromscratch.node_interfaces.csi.messages import messages

log = logging.getLogger(__name__)

_CAN_EXPAND = messages.NodeServiceCapability.RPC.EXPAND_VOLUME
_CAN_MEASURE = messages.NodeServiceCapability.RPC.GET_VOLUME_STATS

Usage = tuple[tuple[int, int, int], tuple[int, int, int]]
"""Total, available and used bytes, and the same for inodes."""


class CsiVolumes:
    def __init__(
        self,
        client: Client,
        root: Path,
        node_name: str,
        node: Callable[[], Object | None],
        csi_drivers: Informer,
        sources: Sources,
        events: EventRecorder,
        env: Env,
    ) -> None:
        """`root` is the kubelet's directory, and `node` returns the node's object, or None if it is not registered yet.
        `csi_drivers` watches the CSIDriver objects.
        """
        self._layout = CsiLayout(root, node_name)
        self._client, self._csi_drivers, self._events, self._env = client, csi_drivers, events, env
        self._expansion = NodeExpansion(client, events, env)
        self.attachments = Attachments(client, node, self._layout, csi_drivers.store.get)
        self.drivers = CsiDrivers(client, env, node, csi_drivers)
        self._mounter = CsiMounter(self._layout, self.drivers, self.attachments.update)
        self._requests = CsiRequests(self.drivers, csi_drivers, sources)

    async def run(self) -> None:
        self._layout.create_directories()
        try:
            await run_supervised(self._env, "kubelet", self.attachments.run, self.drivers.run, self._mounter.run)
        finally:
            await self._mounter.close()
            await self.drivers.close()

    async def set_up(self, pod: Object, volume: Object, persistent: Object | None) -> CsiVolume:
        """Mounts a volume for a pod. Can be repeated.

        `volume` is the entry in the pod's spec, and `persistent` the volume of its claim, if it has one. Raises
        MountFailure.
        """
        await self._csi_drivers.wait_synced()
        use = self._requests.find_use(pod, volume, persistent)
        try:
            if use.volume.is_attached:
                with self.attachments.wanted(use.volume):
                    context = await self._wait_for_attachment(use.volume)
                    await self._mounter.mount(await self._requests.build_request(use, context))
            else:
                await self._mounter.mount(await self._requests.build_request(use, {}))
        except MountFailure:
            raise
        except (ConfigError, DriverError, ApiError, TransportError) as error:
            raise MountFailure.of_step("MountVolume.SetUp", use.volume.name, error) from error
        await self._expand(use)
        return use.volume

    async def _wait_for_attachment(self, volume: CsiVolume) -> dict[str, str]:
        """Returns what the driver reports about the attached volume.

        If the node has too many volumes, reads its limit again, so that the scheduler selects another node for the next
        pod. Raises MountFailure, ApiError or TransportError.
        """
        try:
            return await self.attachments.wait(volume)
        except MountFailure as failure:
            if self.drivers.find_limit_period_s(volume.driver) and await self.attachments.is_limit_reached(volume):
                await self.drivers.update_limit(volume.driver)
                raise MountFailure.of_full_node(volume.name) from failure
            raise

    async def refresh(self, pod: Object, volume: Object, persistent: Object | None) -> None:
        """Updates a volume that containers use: its content if the driver requires that, and its size."""
        use = self._requests.find_use(pod, volume, persistent)
        csi_driver = self._csi_drivers.store.get(use.volume.driver) or {}
        if spec_of(csi_driver).get("requiresRepublish"):
            await self.set_up(pod, volume, persistent)
        else:
            await self._expand(use)

    async def _expand(self, use: VolumeUse) -> None:
        async def find_resize() -> Resize | None:
            return resize if _CAN_EXPAND in await self._requests.read_capabilities(use.volume.driver) else None

        async def resize(size_bytes: int) -> None:
            request = await self._requests.build_request(use, {})
            await self._mounter.expand(
                request, size_bytes, await self._requests.read_secret(use, "nodeExpandSecretRef")
            )

        if use.persistent is not None and not use.is_read_only:
            await self._expansion.expand(use.pod, use.persistent, find_resize)

    async def measure(self, volume: CsiVolume, uid: str) -> Usage | None:
        """Returns how full a pod's volume is, or None if the driver does not measure it.

        Raises ConfigError or DriverError.
        """
        if _CAN_MEASURE not in await self._requests.read_capabilities(volume.driver):
            return None
        path = str(self._layout.target_path(volume, uid))
        driver = self.drivers.get(volume.driver)
        answer = await driver.call("Node", "NodeGetVolumeStats", volume_id=volume.handle, volume_path=path)
        found = {usage.unit: (usage.total, usage.available, usage.used) for usage in answer.usage}
        return found.get(messages.VolumeUsage.BYTES, (0, 0, 0)), found.get(messages.VolumeUsage.INODES, (0, 0, 0))

    def path_of(self, volume: CsiVolume, uid: str) -> Path:
        """Returns the mounted directory or the block device of one pod."""
        return self._layout.target_path(volume, uid)

    def has_volumes(self, uid: str) -> bool:
        return bool(self._layout.uses_of(uid))

    async def tear_down(self, uid: str) -> None:
        """Releases all volumes of a pod. Raises OSError if a driver has not released one; the others are released."""
        volumes = self._layout.uses_of(uid)
        results = await asyncio.gather(
            *(self._mounter.unmount(volume, uid) for volume in volumes), return_exceptions=True
        )
        for volume, error in zip(volumes, results, strict=True):
            if isinstance(error, ConfigError | DriverError | OSError):
                raise OSError(f'UnmountVolume.TearDown failed for volume "{volume.name}" : {error}') from error
            if error is not None:
                raise error
